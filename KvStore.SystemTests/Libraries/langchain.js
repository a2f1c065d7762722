// LangChain's two vector stores: the nearest documents, with each kind of filter.
const assert = require('node:assert/strict');
const { FluentRedisVectorStore, Geo, Num, RedisVectorStore, Tag, Text, Timestamp } = require('@langchain/redis');
const { connectBundledRedis, loseLeader, run } = require('./cluster');
const { embeddings } = require('./embeddings');

// In the order of their distance from "tea".
const [tea, milkTea, latte, wine] = ['tea', 'tea with milk', 'tea coffee milk', 'wine'];
const drink = (pageContent, kind, price, note, place) =>
  ({ pageContent, metadata: { kind, price, note, place, added: new Date(Date.UTC(2020 + price, 0)) } });
const drinks = [
  drink(wine, 'cold', 9, 'dry red grapes', '28.86,47.01'),
  drink(milkTea, 'hot-sweet', 3, 'black leaves', '-0.18,51.53'),
  drink(tea, 'hot', 2, 'green leaves', '28.82,47.38'),
  drink(latte, 'hot', 4, 'dark roasted beans', '12.5,41.9'),
];
const getTexts = found => found.map(([document]) => document.pageContent);

async function verifyNearest(store) {
  const found = await store.similaritySearchWithScore('tea', 3);
  assert.deepEqual(getTexts(found), [tea, milkTea, latte]);
  found.forEach(([, distance], i) => assert(Math.abs(distance - (1 - 1 / Math.sqrt(i + 1))) < 1e-6, `${distance}`));
  assert.equal(found[0][0].metadata.note, 'green leaves');
}

async function verifyBasic(store) {
  await verifyNearest(store);
  assert.deepEqual(getTexts(await store.similaritySearchWithScore('tea', 4, ['red', 'roasted'])), [latte, wine]);
  const vector = await embeddings.embedQuery('tea');
  const expect = async (filter, texts) =>
    assert.deepEqual(getTexts(await store.similaritySearchVectorWithScoreAndMetadata(vector, 4, filter)), texts);
  await expect({ kind: 'hot' }, [tea, latte]);
  await expect({ kind: ['hot-sweet', 'cold'] }, [milkTea, wine]);
  await expect({ price: { min: 3, max: 4 } }, [milkTea, latte]);
  await expect({ note: 'leaves', price: 3 }, [milkTea]);
}

async function verifyFluent(store) {
  await verifyNearest(store);
  const expect = async (filter, texts) =>
    assert.deepEqual(getTexts(await store.similaritySearchWithScore('tea', 4, filter)), texts, `${filter}`);
  await expect(Tag('kind').eq(['hot-sweet', 'cold']), [milkTea, wine]);
  await expect(Tag('kind').ne('hot'), [milkTea, wine]);
  await expect(Tag('kind').eq('hot').and(Num('price').gt(2)), [latte]);
  await expect(Num('price').lt(3).or(Num('price').between(5, 10)), [tea, wine]);
  await expect(Text('note').eq('green leaves'), [tea]);
  await expect(Text('note').match('roasting'), [latte]);
  await expect(Text('note').wildcard('gr*'), [tea, wine]);
  await expect(Text('note').fuzzy('bleck'), [milkTea]);
  await expect(Geo('place').within(28.86, 47.01, 50, 'km'), [tea, wine]);
  await expect(Geo('place').outside(28.86, 47.01, 50, 'km'), [milkTea, latte]);
  await expect(Timestamp('added').gte(new Date(Date.UTC(2024, 0))), [latte, wine]);
}

run(async () => {
  const redisClient = await connectBundledRedis('@langchain/redis');
  const basic = new RedisVectorStore(embeddings, {
    redisClient,
    indexName: 'drinks',
    customSchema: { kind: { type: 'TAG' }, price: { type: 'NUMERIC', SORTABLE: true }, note: { type: 'TEXT' } },
  });
  const types = { kind: 'tag', price: 'numeric', note: 'text', place: 'geo', added: 'numeric' };
  const fluent = new FluentRedisVectorStore(embeddings, {
    redisClient,
    indexName: 'fluent-drinks',
    indexOptions: { ALGORITHM: 'FLAT', DISTANCE_METRIC: 'COSINE' },
    customSchema: Object.entries(types).map(([name, type]) => ({ name, type })),
  });
  await basic.addDocuments(drinks);
  await fluent.addDocuments(drinks);
  await verifyBasic(basic);
  await verifyFluent(fluent);

  await loseLeader();

  await verifyBasic(basic);
  await verifyFluent(fluent);
  for (const store of [basic, fluent]) {
    // The basic store numbers its keys from the index's count, and would overwrite a document if that were too low.
    await store.addDocuments([drink('coffee', 'hot', 3, 'ground beans', '12.5,41.9')]);
    assert.deepEqual(getTexts(await store.similaritySearchWithScore('coffee', 2)), ['coffee', latte]);
    assert.equal((await redisClient.keys(`${store.keyPrefix}*`)).length, drinks.length + 1);

    await store.delete({ deleteAll: true });
    assert.deepEqual(await redisClient.keys(`${store.keyPrefix}*`), []);
    assert(!(await redisClient.ft._list()).includes(store.indexName));
  }
});
