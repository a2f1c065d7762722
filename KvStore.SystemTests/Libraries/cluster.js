// Shared by the Node.js programs: the addresses, and failover helpers.
const assert = require('node:assert/strict');
const { createRequire } = require('node:module');
const { createClient, createSentinel } = require('redis');

// The primary endpoint. Without it, the programs use the nodes as sentinels.
const url = exports.url = process.env.KVSTORE_URL;
const sentinels = process.env.KVSTORE_NODES?.split(',').map(node => {
  const [host, port] = node.split(':');
  return { host, port: Number(port) };
});

// The options of ioredis. Commands wait indefinitely for the next leader.
exports.connection = url
  ? { host: new URL(url).hostname, port: Number(new URL(url).port), maxRetriesPerRequest: null }
  : { sentinels, name: 'mymaster', maxRetriesPerRequest: null };

// Connects a node-redis client.
exports.connectNodeRedis = async options => {
  const client = url
    ? createClient({ url, ...options })
    : createSentinel({ name: 'mymaster', sentinelRootNodes: sentinels, ...options });
  await client.on('error', error => console.log(`node-redis: ${error.message}`)).connect();
  return client;
};

// Connects to the primary endpoint with the version of node-redis that a library depends on.
exports.connectBundledRedis = library => createRequire(require.resolve(library))('redis')
  .createClient({ url })
  .on('error', error => console.log(`node-redis: ${error.message}`))
  .connect();

// Tells the test that the first half is done, and returns once the leader has been killed.
exports.loseLeader = async () => {
  console.log('ready');
  for await (const _ of process.stdin);
};

// Polls until a condition is true.
exports.eventually = async (what, isSo) => {
  for (const deadline = Date.now() + 60_000; !await isSo();) {
    assert(Date.now() < deadline, `Timed out waiting for ${what}.`);
    await new Promise(resolve => setTimeout(resolve, 50));
  }
};

exports.run = program => program().then(() => process.exit(0), error => {
  console.error(error);
  process.exit(1);
});
