// Uses one cluster client on all shards until the key {c}stop exists. Only timeouts differ from the defaults.
const assert = require('node:assert/strict');
const { url, eventually, run } = require('../cluster');

const { hostname: host, port } = new URL(url);
const seeds = [{ host, port: Number(port) }];
const name = process.argv[2];

// Each returns functions that send a command to the owner of its key, and that subscribe to a channel.
const clients = {
  async ioredis() {
    const { Cluster } = require('ioredis');
    const [client, subscriber] = [new Cluster(seeds), new Cluster(seeds)];
    return {
      client,
      subscribe: (channel, receive) => subscriber.on('message', (_, message) => receive(message)).subscribe(channel),
      publish: (channel, message) => client.publish(channel, message),
    };
  },
  async 'node-redis'() {
    const client = await require('redis').createCluster({ rootNodes: [{ url }] }).connect();
    return {
      client,
      subscribe: (channel, receive) => client.subscribe(channel, receive),
      publish: (channel, message) => client.publish(channel, message),
    };
  },
  async glide() {
    const { GlideClusterClient, GlideClusterClientConfiguration } = require('@valkey/valkey-glide');
    const options = { addresses: seeds, requestTimeout: 60_000, advancedConfiguration: { connectionTimeout: 60_000 } };
    const client = await GlideClusterClient.createClient(options);
    return {
      client,
      subscribe: (channel, receive) => GlideClusterClient.createClient({
        ...options,
        pubsubSubscriptions: {
          channelsAndPatterns: { [GlideClusterClientConfiguration.PubSubChannelModes.Exact]: new Set([channel]) },
          callback: ({ message }) => receive(message),
        },
      }),
      publish: (channel, message) => client.publish(message, channel),
    };
  },
};

async function count({ client, subscribe, publish }) {
  let received;
  await subscribe(name, message => received = message);
  await client.incr('c');
  let rounds = 0;
  for (let isLast = false; !isLast;) {
    isLast = await client.get('{c}stop');
    rounds++;
    const counts = await Promise.all([...'abc'].map(tag => client.incr(`{${tag}}${name}`)));
    assert.deepEqual(counts, [rounds, rounds, rounds]);
  }

  await publish(name, 'done');
  await eventually('the message', () => received === 'done');
  console.log(`${name} counted to ${rounds}.`);
}

async function runJobs() {
  const { Cluster } = require('ioredis');
  const { Queue, Worker } = require('bullmq');
  const client = new Cluster(seeds);
  const done = [];
  const queues = [...'abc'].map(tag => {
    const options = { connection: client, prefix: `{${tag}}` };
    new Worker('jobs', async job => done.push(job.name), options).on('error', assert.ifError);
    return new Queue('jobs', options);
  });
  await client.incr('c');
  const added = [];
  for (let isLast = false; !isLast;) {
    isLast = await client.get('{c}stop');
    for (const queue of queues) {
      added.push((await queue.add(`job${added.length}`, {})).name);
    }
  }

  await eventually('all jobs', () => done.length >= added.length);
  assert.deepEqual(done.sort(), added.sort());
  console.log(`BullMQ ran ${done.length} jobs once each.`);
}

run(async () => name === 'bullmq' ? runJobs() : count(await clients[name]()));
