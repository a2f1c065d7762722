// What the programs in Node.js share: where the nodes are, and what to do when the leader dies.
const assert = require('node:assert/strict');

const sentinels = process.env.KVSTORE_NODES.split(',').map(node => {
  const [host, port] = node.split(':');
  return { host, port: Number(port) };
});

// Commands wait for the next leader, as long as it takes.
exports.connection = { sentinels, name: 'mymaster', maxRetriesPerRequest: null };

// Says that this program is in the middle of its work, and returns when the leader is dead.
exports.loseLeader = async () => {
  console.log('ready');
  for await (const _ of process.stdin);
};

// Looks again and again until something is so.
exports.eventually = async (what, isSo) => {
  for (const deadline = Date.now() + 60_000; !await isSo();) {
    assert(Date.now() < deadline, `Waited in vain for ${what}.`);
    await new Promise(resolve => setTimeout(resolve, 50));
  }
};

exports.run = program => program().then(() => process.exit(0), error => {
  console.error(error);
  process.exit(1);
});
