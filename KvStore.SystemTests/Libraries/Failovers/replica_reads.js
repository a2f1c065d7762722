// Increments counters and reads them from a replica, until the key "stop" exists. The arguments are the library and,
// without shards, the URL of the reader endpoint.
const assert = require('node:assert/strict');
const { url, run } = require('../cluster');

const [name, readerUrl] = process.argv.slice(2);
const urls = readerUrl ? [url, readerUrl] : [url];
const addresses = urls.map(text => ({ host: new URL(text).hostname, port: Number(new URL(text).port) }));

// Without shards, ioredis and node-redis need a second client for the replica.
const libraries = {
  async ioredis() {
    const { Redis, Cluster } = require('ioredis');
    const clients = readerUrl ? urls.map(url => new Redis(url)) : [new Cluster(addresses, { scaleReads: 'slave' })];
    const [client, reader = client] = clients.map(each => each.on('error', assert.ifError));
    return {
      client,
      increment: key => client.hincrby(key, 'n', 1),
      read: async key => (await reader.hmget(key, 'n'))[0],
    };
  },
  async 'node-redis'() {
    const { createClient, createCluster } = require('redis');
    const clients = readerUrl
      ? urls.map(url => createClient({ url }))
      : [createCluster({ rootNodes: [{ url }], useReplicas: true })];
    const [client, reader = client] = await Promise.all(clients.map(each => each.on('error', assert.ifError).connect()));
    return {
      client,
      increment: key => client.hIncrBy(key, 'n', 1),
      read: async key => (await reader.hVals(key))[0],
    };
  },
  async glide() {
    const { GlideClient, GlideClusterClient } = require('@valkey/valkey-glide');
    const client = await (readerUrl ? GlideClient : GlideClusterClient).createClient({
      addresses,
      readFrom: 'preferReplica',
      requestTimeout: 5_000,
      advancedConfiguration: { connectionTimeout: 5_000 },
    });
    return {
      client,
      increment: key => client.hincrBy(key, 'n', 1),
      read: async key => (await client.hgetall(key))[0]?.value,
    };
  },
};

run(async () => {
  const { client, increment, read } = await libraries[name]();
  let count = 0;
  while (!await client.get('stop')) {
    count++;
    for (const key of [`{a}${name}`, `{b}${name}`]) {
      assert.equal(await increment(key), count);

      // Some cluster clients let the master and the replica take turns.
      assert.deepEqual(await Promise.all([read(key), read(key)]), [`${count}`, `${count}`]);
    }
    await new Promise(resolve => setTimeout(resolve, 10));
  }

  console.log(`${name} counted to ${count}.`);
});
