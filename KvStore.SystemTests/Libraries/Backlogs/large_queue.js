// BullMQ: all kinds of maintenance on one large queue, while another client reads and writes other keys.
// The argument is the number of jobs. Prints a line for each step: name|seconds|longest read in ms|longest write in ms.
const assert = require('node:assert/strict');
const { EventEmitter, once } = require('node:events');
const { setTimeout: sleep } = require('node:timers/promises');
const threads = require('node:worker_threads');
const { Queue, Worker } = require('bullmq');
const Redis = require('ioredis');

const BATCH = 1_000;
const connect = () => new Redis(process.env.KVSTORE_URL, { maxRetriesPerRequest: null, retryStrategy: null });

// It has a thread of its own, so that the time which BullMQ spends on a large reply does not count as its latency.
function runOtherClient() {
  const progress = new EventEmitter();
  let longest = { read: 0, write: 0 };
  const repeat = async (kind, request) => {
    const redis = connect();
    for (let i = 0; ; i++) {
      const start = performance.now();
      await request(redis, i);
      longest[kind] = Math.max(longest[kind], Math.round(performance.now() - start));
      progress.emit(kind);
      await sleep(10);
    }
  };
  repeat('write', async (redis, i) => assert.equal(await redis.set(`other:${i % 1_000}`, i, 'PX', 500), 'OK'));
  repeat('read', (redis, i) => redis.get(`other:${(7 * i) % 1_000}`));
  threads.parentPort.on('message', async () => {
    await Promise.all([once(progress, 'read'), once(progress, 'write')]); // A request that waits counts for the step.
    threads.parentPort.postMessage(longest);
    longest = { read: 0, write: 0 };
  });
}

async function maintain(count) {
  const other = new threads.Worker(__filename); // An error there is thrown here, and ends the process.
  const redis = connect();
  const queue = new Queue('large', { connection: redis });
  const step = async (name, expectedCounts, action) => {
    const start = performance.now();
    await action();
    const seconds = ((performance.now() - start) / 1_000).toFixed(1);
    const counts = Object.entries(await queue.getJobCounts()).filter(([, number]) => number > 0);
    assert.deepEqual(Object.fromEntries(counts), expectedCounts, name);
    other.postMessage('report');
    const [longest] = await once(other, 'message');
    console.log([name, seconds, longest.read, longest.write].join('|'));
  };
  const fill = async opts => {
    for (let first = 0; first < count; first += BATCH) {
      await queue.addBulk(Array.from({ length: BATCH }, (_, i) => ({ name: 'mail', data: { to: first + i }, opts })));
    }
  };

  // A worker that fails every job at once, without waiting for the replies one by one.
  const failAll = async () => {
    const fail = () => Promise.reject(Object.assign(new Error('no'), { stack: '' }));
    const worker = new Worker('large', fail, { connection: connect(), concurrency: 200 });
    worker.on('error', assert.ifError);
    let failed = 0;
    await new Promise(resolve => worker.on('failed', () => ++failed === count && resolve()));
    await worker.close();
  };

  await step('addBulk(), delayed', { delayed: count }, () => fill({ delay: 86_400_000 }));
  await step('promoteJobs()', { waiting: count }, () => queue.promoteJobs());
  await step('getWaiting()', { waiting: count }, async () => assert.equal((await queue.getWaiting()).length, count));
  await step('a worker fails all', { failed: count }, failAll);
  await step('retryJobs()', { waiting: count }, () => queue.retryJobs());
  await step('clean()', {}, async () => assert.equal((await queue.clean(0, 0, 'wait')).length, count));
  await step('addBulk()', { waiting: count }, () => fill({}));
  await step('drain()', {}, () => queue.drain());
  await step('addBulk() again', { waiting: count }, () => fill({}));
  await step('obliterate()', {}, () => queue.obliterate());
  assert.deepEqual(await redis.keys('bull:large:*'), []);
  process.exit(0);
}

if (threads.isMainThread) {
  maintain(Number(process.argv[2]));
} else {
  runOtherClient();
}
