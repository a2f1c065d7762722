// Shared by the Node.js programs: the node addresses, and failover helpers.
const assert = require('node:assert/strict');

const sentinels = process.env.KVSTORE_NODES.split(',').map(node => {
  const [host, port] = node.split(':');
  return { host, port: Number(port) };
});

// Commands wait indefinitely for the next leader.
exports.connection = { sentinels, name: 'mymaster', maxRetriesPerRequest: null };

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
