// Freezes, resumes and kills one of two followers, whose process ID is the argument. The URL is that of a sentinel,
// whose events must keep the replicas of node-redis up to date.
const { createSentinel } = require('redis');
const { url, eventually, run } = require('../cluster');

const { hostname: host, port } = new URL(url);

run(async () => {
  const sentinelRootNodes = [{ host, port: Number(port) }];
  const client = createSentinel({ name: 'mymaster', sentinelRootNodes, replicaPoolSize: 1 });
  await client.on('error', error => console.log(`node-redis: ${error}`)).connect();
  await client.set('k', 'v');

  // The replicas take turns, so two reads reach all of them.
  const readFrom = async count => {
    await eventually(`${count} replicas`, () => client.getReplicaNodes().size === count);
    await eventually('the value', async () => await client.get('k') === 'v' && await client.get('k') === 'v');
  };

  await readFrom(2);
  for (const [signal, count] of [['SIGSTOP', 1], ['SIGCONT', 2], ['SIGKILL', 1]]) {
    const startedAt = Date.now();
    process.kill(Number(process.argv[2]), signal);
    await readFrom(count);
    console.log(`node-redis read from ${count} of 2 replicas ${Date.now() - startedAt} ms after ${signal}.`);
  }
});
