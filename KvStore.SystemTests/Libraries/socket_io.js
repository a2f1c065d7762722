// Socket.IO's Redis adapter: a message reaches the clients of both servers.
const { createAdapter } = require('@socket.io/redis-adapter');
const Redis = require('ioredis');
const { Server } = require('socket.io');
const { io } = require('socket.io-client');
const { connection, eventually, loseLeader, run } = require('./cluster');

async function start() {
  const publisher = new Redis(connection);
  const server = new Server({ adapter: createAdapter(publisher, publisher.duplicate()) });
  server.on('connection', socket => socket.join('room'));
  server.listen(0);
  const client = io(`http://localhost:${server.httpServer.address().port}`, { transports: ['websocket'] });
  await eventually('a connection', () => client.connected);
  return { server, client };
}

run(async () => {
  const [one, other] = [await start(), await start()];
  const heard = new Set();
  other.client.on('said', text => heard.add(text));

  // Messages sent while there is no leader are lost, as with Redis.
  const speak = text => eventually(text, () => {
    one.server.to('room').emit('said', text);
    return heard.has(text);
  });
  const countSockets = () => eventually('both sockets', async () =>
    (await one.server.in('room').fetchSockets().catch(() => [])).length === 2);
  await speak('before');
  await countSockets();

  await loseLeader();

  await speak('after');
  await countSockets(); // The replies use separate subscriptions, which may take longer to recover.
});
