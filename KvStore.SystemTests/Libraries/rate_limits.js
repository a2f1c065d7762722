// rate-limiter-flexible with ioredis, and rate-limit-redis with node-redis, for Express: limits that all servers share.
const assert = require('node:assert/strict');
const express = require('express');
const { rateLimit } = require('express-rate-limit');
const Redis = require('ioredis');
const { RateLimiterRedis } = require('rate-limiter-flexible');
const { RedisStore } = require('rate-limit-redis');
const { connection, connectNodeRedis, loseLeader, run, url } = require('./cluster');

run(async () => {
  const limiter = new RateLimiterRedis({ storeClient: new Redis(connection), points: 5, duration: 600 });
  const redis = await connectNodeRedis();
  const site = express();
  site.use(rateLimit({
    windowMs: 600_000,
    limit: 5,
    store: new RedisStore({ sendCommand: (...words) => url ? redis.sendCommand(words) : redis.sendCommand(false, words) }),
  }));
  site.get('/', (_, response) => response.send('hello'));
  const { port } = await new Promise(resolve => {
    const server = site.listen(0, '127.0.0.1', () => resolve(server.address()));
  });

  const isAllowed = () => limiter.consume('a visitor').then(() => true, refusal => {
    if (refusal instanceof Error) throw refusal;
    return false;
  });
  const status = async () => (await fetch(`http://127.0.0.1:${port}/`)).status;

  assert(await isAllowed() && await isAllowed());
  assert.deepEqual([await status(), await status()], [200, 200]);

  await loseLeader();

  // A request whose reply was lost may have been counted twice.
  for (const ask of [isAllowed, async () => await status() === 200]) {
    let allowed = 2;
    while (await ask()) allowed++;
    assert(allowed === 4 || allowed === 5, `${allowed} were allowed`);
  }
  assert.equal(await status(), 429);
});
