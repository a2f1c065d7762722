// LangGraph: a graph that continues from its checkpoints, and the store of its memories.
const assert = require('node:assert/strict');
const { Annotation, Command, START, StateGraph, interrupt } = require('@langchain/langgraph');
const { RedisSaver } = require('@langchain/langgraph-checkpoint-redis');
const { RedisStore } = require('@langchain/langgraph-checkpoint-redis/store');
const { connectBundledRedis, loseLeader, run } = require('./cluster');
const { dimensions, embeddings } = require('./embeddings');

const State = Annotation.Root({ steps: Annotation({ reducer: (all, more) => [...all, ...more], default: () => [] }) });
const thread = { configurable: { thread_id: 'order-1' } };
const [ana, ion] = [['memories', 'ana'], ['memories', 'ion']];
const getKeys = items => items.map(item => item.key);

async function verifyStore(store) {
  assert.deepEqual((await store.get(ana, 'drink-1')).value, { text: 'tea', cups: 1 });
  assert.equal(await store.get(ion, 'drink-1'), null);
  assert.deepEqual(getKeys(await store.search(ana)), ['drink-2', 'drink-1']);
  assert.deepEqual(getKeys(await store.search(['memories'], { filter: { cups: { $gt: 1 } } })), ['drink-3', 'drink-2']);
  assert.deepEqual(await store.listNamespaces({ prefix: ['memories'] }), [ana, ion]);

  const nearest = await store.search(['memories'], { query: 'milk', limit: 2 });
  const scores = Object.fromEntries(nearest.map(item => [item.key, item.score.toFixed(3)]));
  assert.deepEqual(scores, { 'drink-2': '0.854', 'drink-3': '1.000' });
}

run(async () => {
  const redis = await connectBundledRedis('@langchain/langgraph-checkpoint-redis');
  const graph = new StateGraph(State)
    .addNode('order', () => ({ steps: ['ordered'] }))
    .addNode('pay', () => ({ steps: [`paid by ${interrupt('How?')}`] }))
    .addEdge(START, 'order')
    .addEdge('order', 'pay')
    .compile({ checkpointer: new RedisSaver(redis) });
  const listSteps = async options =>
    (await Array.fromAsync(graph.getStateHistory(thread, options))).map(state => state.metadata.step).sort();
  await graph.invoke({ steps: [] }, thread);
  assert.deepEqual(await listSteps(), [-1, 0, 1]);

  const store = new RedisStore(redis, { index: { dims: dimensions, embed: embeddings } });
  await store.setup();
  await store.put(ana, 'drink-1', { text: 'tea', cups: 1 });
  await store.put(ana, 'drink-2', { text: 'coffee with milk', cups: 2 });
  await store.put(ion, 'drink-3', { text: 'milk', cups: 3 });
  await verifyStore(store);

  await loseLeader();

  assert.deepEqual(await graph.invoke(new Command({ resume: 'card' }), thread), { steps: ['ordered', 'paid by card'] });
  assert.deepEqual(await listSteps(), [-1, 0, 1, 2]);
  assert.deepEqual(await listSteps({ filter: { source: 'loop' } }), [0, 1, 2]);
  assert.deepEqual(await listSteps({ filter: { step: -1 } }), [-1]);
  await graph.checkpointer.deleteThread('order-1');
  assert.deepEqual(await listSteps(), []);

  // The store finds the item to replace or to delete with a search.
  await verifyStore(store);
  await store.put(ana, 'drink-1', { text: 'wine', cups: 1 });
  await store.delete(ion, 'drink-3');
  assert.deepEqual(getKeys(await store.search(['memories'], { query: 'wine', limit: 1 })), ['drink-1']);
  const { totalDocuments, vectorDocuments, namespaceCount } = await store.getStatistics();
  assert.deepEqual([totalDocuments, vectorDocuments, namespaceCount], [2, 2, 1]);
});
