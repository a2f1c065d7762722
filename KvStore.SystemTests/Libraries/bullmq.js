// BullMQ: jobs, a worker, and job events.
const assert = require('node:assert/strict');
const { Queue, QueueEvents, Worker } = require('bullmq');
const { connection, loseLeader, run } = require('./cluster');

run(async () => {
  const queue = new Queue('sums', { connection });
  const events = new QueueEvents('sums', { connection });
  const worker = new Worker('sums', async job => job.data.x + job.data.y, { connection });
  worker.on('error', error => console.log(`worker: ${error.message}`));
  await events.waitUntilReady();

  const finish = async options => {
    const job = await queue.add('add', { x: 2, y: 3 }, options);
    assert.equal(await job.waitUntilFinished(events, 60_000), 5);
  };
  await finish();
  await finish({ delay: 200 });
  await finish({ priority: 3 });

  await loseLeader();

  await finish();
  await finish({ delay: 200 });
  assert.equal((await queue.getJobCounts()).completed, 5);
});
