// node-redis with its client-side cache: a cached value is invalidated when another client changes it.
const assert = require('node:assert/strict');
const Redis = require('ioredis');
const { connection, connectNodeRedis, eventually, loseLeader, run } = require('./cluster');

run(async () => {
  const writer = new Redis(connection);
  const redis = await connectNodeRedis({ clientSideCache: { ttl: 0, maxEntries: 100, evictPolicy: 'LRU' } });

  const change = async value => {
    await writer.set('menu', value);
    await eventually(value, async () => await redis.get('menu') === value);
  };
  await change('tea');
  const { hitCount } = redis.clientSideCache.stats();
  for (let i = 0; i < 10; i++) assert.equal(await redis.get('menu'), 'tea');
  assert.equal(redis.clientSideCache.stats().hitCount, hitCount + 10);
  await change('coffee');

  await loseLeader();

  await change('water');
  await change('milk');
});
