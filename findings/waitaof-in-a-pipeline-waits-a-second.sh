#!/usr/bin/env bash
# Redis 8.8.0 and Valkey 9.1, with appendfsync always on a primary and its replica: a lone client that sends WAITAOF in one
# packet with its write waits far longer than one that sends it after the write's reply.
#
# Observed, as medians of nine writes:
#   redis-server: pipelined 1059 ms, after the reply 1.2 ms
#   valkey-server: pipelined 1021 ms, after the reply 0.7 ms
#
# Workaround: do not pipeline WAITAOF.
#
# Needs Python 3, and micromamba, which fetches both servers from conda-forge. Exits with 0 while the behaviour is unchanged.
set -eu
folder=$(mktemp -d)
pids=''
trap 'kill -9 $pids 2>/dev/null; wait 2>/dev/null; rm -rf "$folder"' EXIT
port=29920
for package in redis-server=8.8.0 valkey-server=9.1; do
  server=${package%=*}
  micromamba create -y -q -p "$folder/$server" -c conda-forge "$package" >/dev/null
  port=$((port + 2))
  for options in "--port $port" "--port $((port + 1)) --replicaof 127.0.0.1 $port"; do
    # shellcheck disable=SC2086
    "$folder/$server/bin/$server" $options --bind 127.0.0.1 --dir "$(mktemp -d -p "$folder")" --save '' \
      --appendonly yes --appendfsync always --repl-diskless-sync-delay 0 >/dev/null &
    pids+=" $!"
  done
  until (: </dev/tcp/127.0.0.1/$port) 2>/dev/null; do sleep 0.05; done
  python3 - "$server" $port <<'PYTHON'
import socket, statistics, sys, time

client = socket.create_connection(("127.0.0.1", int(sys.argv[2])))
replies = client.makefile("rb")
WRITE, WRITTEN = b"SET k v\r\n", b"+OK\r\n"
WAIT, SYNCED = b"WAITAOF 1 1 30000\r\n", b"*2\r\n:1\r\n:1\r\n"

def median_ms(*exchanges):
    times = []
    for _ in range(9):
        start = time.monotonic()
        for request, reply in exchanges:
            client.sendall(request)
            assert replies.read(len(reply)) == reply
        times.append(1000 * (time.monotonic() - start))
    return statistics.median(times)

pipelined = median_ms((WRITE + WAIT, WRITTEN + SYNCED))
separate = median_ms((WRITE, WRITTEN), (WAIT, SYNCED))
print(f"{sys.argv[1]}: pipelined {pipelined:.0f} ms, after the reply {separate:.1f} ms")
assert pipelined > 500 and separate < 100
PYTHON
done
