#!/usr/bin/env bash
# node-redis 6.4.0 with Redis Sentinel 8.8.0: the client listens to one sentinel only, and none of its connections has a timeout.
# If that sentinel falls silent together with the master, as when their machine loses power, the other sentinels promote the
# replica, and the client never learns of it. It reports no error either. If only the master is silent, it recovers.
#
# Observed:
#   frozen: master; promoted: yes; client: recovered
#   frozen: master and first sentinel; promoted: yes; client: still waiting after 20 s
#
# Needs Node.js 26 and micromamba, which fetches Redis from conda-forge. Exits with 0 while the behaviour is unchanged.
set -eu
folder=$(mktemp -d)
pids=()
stop() { kill -9 "${pids[@]}" 2>/dev/null || true; wait 2>/dev/null; pids=(); }
trap 'stop; rm -rf "$folder"' EXIT
micromamba create -y -q -p "$folder/env" -c conda-forge redis-server=8.8.0 >/dev/null
npm install --prefix "$folder" --no-audit --no-fund redis@6.4.0 >/dev/null
cd "$folder"
cli() { env/bin/redis-cli -p "$@" 2>/dev/null; }
start() { # PORT ARGUMENTS...
  env/bin/redis-server "${@:2}" --port "$1" --bind 127.0.0.1 --logfile /dev/null &
  pids+=($!)
  until cli "$1" ping | grep -q PONG; do sleep 0.05; done
}

cat >client.js <<'JS'
const sentinelRootNodes = [29922, 29923, 29924].map(port => ({ host: '127.0.0.1', port }));
const client = require('redis').createSentinel({ name: 'mymaster', sentinelRootNodes }).on('error', () => {});
const end = text => { console.log(text); process.exit(0); };
client.connect().then(async () => {
  await client.incr('n');
  process.argv.slice(2).forEach(pid => process.kill(Number(pid), 'SIGSTOP'));
  setTimeout(end, 20_000, 'still waiting after 20 s');
  setInterval(() => client.incr('n').then(() => end('recovered'), () => {}), 500);
});
JS

try() { # DESCRIPTION EXPECTED NUMBERS_OF_FROZEN_PROCESSES...
  local port number frozen=() result promoted=no
  start 29920 --save '' --repl-diskless-sync-delay 0
  start 29921 --save '' --replicaof 127.0.0.1 29920
  until cli 29921 info replication | grep -q master_link_status:up; do sleep 0.05; done
  for port in 29922 29923 29924; do
    printf 'sentinel %s\n' 'monitor mymaster 127.0.0.1 29920 2' 'down-after-milliseconds mymaster 1000' \
      'failover-timeout mymaster 2000' >"$port.conf"
    start "$port" "$port.conf" --sentinel
  done

  for port in 29922 29923 29924; do
    until cli "$port" info sentinel | grep -q 'slaves=1,sentinels=3'; do sleep 0.1; done
  done

  for number in "${@:3}"; do frozen+=("${pids[number]}"); done
  result=$(node client.js "${frozen[@]}")
  [[ $(cli 29921 role) != master* ]] || promoted=yes
  echo "frozen: $1; promoted: $promoted; client: $result"
  stop
  [[ $promoted == yes && $result == "$2"* ]]
}

try master recovered 0
try 'master and first sentinel' 'still waiting' 0 2
