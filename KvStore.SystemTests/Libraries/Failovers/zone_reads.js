// Reads with valkey-glide's AZAffinity. The arguments are the client's zone, and the URLs of the reader endpoints.
const assert = require('node:assert/strict');
const { GlideClient } = require('@valkey/valkey-glide');
const { url, run } = require('../cluster');

const [clientAz, ...readerUrls] = process.argv.slice(2);
const addresses = [url, ...readerUrls].map(text => ({ host: new URL(text).hostname, port: Number(new URL(text).port) }));

run(async () => {
  const client = await GlideClient.createClient({
    addresses,
    readFrom: 'AZAffinity',
    clientAz,
    requestTimeout: 5_000,
    advancedConfiguration: { connectionTimeout: 5_000 },
  });
  await client.hset('city', { name: 'Soroca' });
  for (let i = 0; i < 20; i++) {
    assert.equal(await client.hget('city', 'name'), 'Soroca');
  }
});
