// ioredis with its default options on database 1: no write lands in database 0, even after a reconnect.
const assert = require('node:assert/strict');
const Redis = require('ioredis');
const { url, loseLeader, run } = require('./cluster');

run(async () => {
  const [zero, one] = [new Redis(`${url}/0`), new Redis(`${url}/1`)];
  await zero.set('ioredis:owner', 'zero');
  await one.set('ioredis:owner', 'one');

  // ioredis resends a command whose reply was lost, so no command fails. Repeating SADD is harmless.
  let isOver = false;
  let count = 0;
  const failover = loseLeader().then(() => { isOver = true; });
  while (!isOver) {
    await one.set('ioredis:owner', 'one');
    await one.sadd('ioredis:numbers', count++);
    await new Promise(resolve => setTimeout(resolve, 20));
  }
  await failover;

  assert.equal(await one.scard('ioredis:numbers'), count);
  assert.equal(await one.get('ioredis:owner'), 'one');
  assert.equal(await zero.get('ioredis:owner'), 'zero');
  assert.equal(await zero.exists('ioredis:numbers'), 0);
});
