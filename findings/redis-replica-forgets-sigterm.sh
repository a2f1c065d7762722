#!/usr/bin/env bash
# Redis 8.8.0 (7.0.15 does the same): a new replica with an append-only file ignores a SIGTERM that arrives during its initial
# AOF write. It does not act on the signal later, although the file is complete a moment afterwards. A test, benchmark or rolling update
# that stops a replica as soon as it is in sync, and waits for it to exit, therefore waits forever.
#
# Observed:
#   Writing initial AOF, can't exit
#   Errors trying to shut down the server. …
#   ten seconds later it answers: PONG
#   the second SIGTERM ends it
#
# Workaround: send the signal again.
#
# Needs micromamba, which fetches Redis from conda-forge. Exits with 0 while the behaviour is unchanged.
set -eu
folder=$(mktemp -d)
pids=''
trap 'kill -9 $pids 2>/dev/null; wait 2>/dev/null; rm -rf "$folder"' EXIT
micromamba create -y -q -p "$folder/env" -c conda-forge redis-server=8.8.0 >/dev/null
cli() { "$folder/env/bin/redis-cli" -p "$@" 2>/dev/null; }
start() { # NAME PORT OPTIONS...
  mkdir "$folder/$1"
  "$folder/env/bin/redis-server" --port "$2" --dir "$folder/$1" --logfile "$folder/$1/log" --save '' "${@:3}" &
  pids+=" $!"
  until cli "$2" ping | grep -q PONG; do sleep 0.05; done
}

start master 29910 --enable-debug-command local
cli 29910 debug populate 2000000 >/dev/null # Enough keys to make the AOF write take a while.
start replica 29911 --appendonly yes --replicaof 127.0.0.1 29910
replica=$!
until cli 29911 info replication | grep -q master_link_status:up; do sleep 0.02; done
kill -TERM "$replica"
until cli 29911 info persistence | grep -q aof_rewrite_in_progress:0; do sleep 0.1; done
sleep 10 # Enough time for it to exit.

grep -o "Writing initial AOF, can't exit\|Errors trying to shut down.*" "$folder/replica/log"
answer=$(cli 29911 ping)
echo "ten seconds later it answers: $answer"
kill -TERM "$replica"
wait "$replica"
echo "the second SIGTERM ends it"
