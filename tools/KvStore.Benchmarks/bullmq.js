// One round of a BullMQ workload: 20 producers add jobs, and a worker with a concurrency of 50 completes them.
// Arguments: the port, the number of jobs, the queue's hash tag (may be empty), and what to time: "add", "process"
// (after adding) or "together". Prints the seconds that it took, and then the milliseconds that each job took to add.
const { Queue, Worker } = require('bullmq');
const Redis = require('ioredis');

const [port, count] = process.argv.slice(-4).map(Number);
const connect = () => new Redis(port, '127.0.0.1', { maxRetriesPerRequest: null, retryStrategy: null });
const name = `${process.argv.at(-2)}bench${process.pid}`;
const latencies = [];

async function produce(queues) {
  let next = 0;
  await Promise.all(queues.map(async queue => {
    while (next < count) {
      const start = performance.now();
      await queue.add('mail', { to: `user${next++}@example.com`, subject: 'Your order has shipped' });
      latencies.push(performance.now() - start);
    }
  }));
}

function consume() {
  const worker = new Worker(name, async () => 'sent', { connection: connect(), concurrency: 50 });
  let completed = 0;
  return new Promise((resolve, reject) => {
    worker.on('error', reject).on('failed', (_, error) => reject(error));
    worker.on('completed', () => ++completed === count && resolve());
  });
}

async function run() {
  const queues = Array.from({ length: 20 }, () => new Queue(name, { connection: connect() }));
  await Promise.all(queues.map(queue => queue.waitUntilReady()));
  const mode = process.argv.at(-1);
  if (mode === 'process') await produce(queues);
  const start = performance.now();
  await Promise.all([mode !== 'process' && produce(queues), mode !== 'add' && consume()]);
  const figures = [(performance.now() - start) / 1_000, ...latencies];
  process.stdout.write(figures.map(figure => figure.toFixed(4)).join(' '), () => process.exit(0));
}

run();
