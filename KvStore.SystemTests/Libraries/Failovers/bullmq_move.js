// BullMQ: enqueues and runs numbered jobs until the key `stop` exists, or only runs the rest. See MigrationTests.
const { setTimeout } = require('node:timers/promises');
const { Queue, Worker } = require('bullmq');
const Redis = require('ioredis');

const connect = () => new Redis(process.env.KVSTORE_URL, { maxRetriesPerRequest: null });
const client = connect();
const enqueues = process.argv[2] === 'enqueue';

// The connection must survive a failover. This also ends the script when a failed test stops the servers.
client.on('close', () => { throw new Error('The connection closed.'); });

async function run() {
  const queue = new Queue('numbers', { connection: connect() });
  const worker = new Worker('numbers', job => client.rpush('runs', job.data), { connection: connect(), concurrency: 20 });
  worker.on('error', error => { throw error; }).on('failed', (_, error) => { throw error; });

  // A job with a delay is still waiting at a cutover.
  while (enqueues && !await client.exists('stop')) {
    const number = await client.incr('enqueued');
    await queue.add('record', `${number}`, { delay: number % 5 === 0 ? 3000 : 0 });
  }

  while (!enqueues && await queue.getCompletedCount() < Number(await client.get('enqueued'))) await setTimeout(20);
  await worker.close();
  process.exit(0);
}

run();
