// LangGraph's own tests for checkpointers, before and after the failover.
const assert = require('node:assert/strict');
const { spawnSync } = require('node:child_process');
const fs = require('node:fs');
const os = require('node:os');
const path = require('node:path');
const { loseLeader, run } = require('./cluster');

// The tests are ES modules, which ignore NODE_PATH, so they run in a folder with a link to the libraries.
function validate() {
  using folder = fs.mkdtempDisposableSync(path.join(os.tmpdir(), 'kvstore-langgraph-'));
  fs.symlinkSync(process.env.NODE_PATH, path.join(folder.path, 'node_modules'));
  fs.copyFileSync(path.join(__dirname, 'langgraph_validation.test.mjs'), path.join(folder.path, 'saver.test.mjs'));
  const options = ['--globals', '--no-color', '--no-cache', '--testTimeout=60000', '--hookTimeout=60000'];
  const { status } = spawnSync(
    process.execPath,
    ['node_modules/vitest/vitest.mjs', 'run', ...options, '--reporter=dot', '--reporter=json', '--outputFile=report'],
    { cwd: folder.path, stdio: ['ignore', 'inherit', 'inherit'] });
  assert.equal(status, 0);

  const report = JSON.parse(fs.readFileSync(path.join(folder.path, 'report')));
  assert(report.numTotalTests > 700, `Only ${report.numTotalTests} tests were found.`);
  assert.equal(report.numPassedTests, report.numTotalTests);
}

run(async () => {
  validate();
  await loseLeader();
  validate();
});
