// BullMQ: a worker, and a program that sends it numbered jobs. See JobQueueFailoverTests.
const { setTimeout } = require('node:timers/promises');
const { Queue, Worker } = require('bullmq');
const Redis = require('ioredis');

const count = Number(process.argv[2]);
const connect = () => new Redis(process.env.KVSTORE_URL, { maxRetriesPerRequest: null });
const client = connect();

async function waitUntil(condition) {
  while (!await condition()) await setTimeout(20);
}

async function run() {
  const queue = new Queue('numbers', { connection: connect() });
  const worker = new Worker('numbers', job => client.rpush('runs', job.data), { connection: connect(), concurrency: 20 });
  worker.on('error', error => { throw error; }).on('failed', (_, error) => { throw error; });
  for (let number = 0; number < count; number++) {
    if (number % 100 === 0) await waitUntil(async () => Number(await client.get('allowed')) > number);
    await queue.add('record', `${number}`);
  }

  await waitUntil(async () => await queue.getCompletedCount() >= count);
  process.exit(0);
}

run();
