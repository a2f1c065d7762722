// Increments a counter with a client at its defaults, until the key "stop" exists. Only glide may time out.
const assert = require('node:assert/strict');
const { url, run } = require('../cluster');

const { hostname: host, port } = new URL(url);
const name = process.argv[2];
const clients = {
  ioredis: () => new (require('ioredis'))(url).on('error', assert.ifError),
  'node-redis': () => require('redis').createClient({ url }).on('error', assert.ifError).connect(),
  glide: () => require('@valkey/valkey-glide').GlideClient.createClient({ addresses: [{ host, port: Number(port) }] }),
};

run(async () => {
  const client = await clients[name]();
  let count = 0;
  let sent = 0;
  let timeouts = 0;
  for (let isLast = false; !isLast;) {
    try {
      isLast = await client.get('stop');
      const previous = count;
      sent++;
      count = await client.incr(name);
      assert.ok(count > previous && count <= sent, `${count} follows ${previous} after ${sent} increments`);
    } catch (error) {
      if (name !== 'glide' || error.name !== 'TimeoutError') throw error;
      timeouts++;
    }
    await new Promise(resolve => setTimeout(resolve, 5));
  }

  console.log(`${name} counted to ${count}, with ${timeouts} timeouts.`);
});
