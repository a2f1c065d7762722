// Bull, the predecessor of BullMQ, with thousands of jobs. The argument names the case to run.
const assert = require('node:assert/strict');
const Queue = require('bull');
const { eventually, run, url } = require('../cluster');

const cases = {
  async clean() {
    const count = 11_000;
    const queue = new Queue('mail', url);
    for (let start = 0; start < count; start += 1_000) {
      await queue.addBulk(Array.from({ length: 1_000 }, (_, offset) => ({ data: { number: start + offset } })));
    }

    let completed = 0;
    await new Promise((resolve, reject) => queue
      .on('completed', () => ++completed === count && resolve())
      .on('failed', (job, error) => reject(error))
      .on('error', reject)
      .process(200, async () => {}));
    assert.equal(await queue.getCompletedCount(), count);

    // Bull removes only jobs that finished before the current millisecond.
    const finishedAt = Date.now();
    await eventually('the clock to advance', () => Date.now() > finishedAt);
    const removed = await queue.clean(0, 'completed');

    assert.equal(new Set(removed).size, count);
    assert.equal(await queue.getCompletedCount(), 0);
    assert.deepEqual(await queue.client.keys('bull:mail:[0-9]*'), []);
  },
};

run(cases[process.argv[2]]);
