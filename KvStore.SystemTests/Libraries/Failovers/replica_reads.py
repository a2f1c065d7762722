"""Increments counters and reads them from a replica, until the key "stop" exists.

The arguments are a name and, without shards, the URL of the reader endpoint.
"""
import os
import sys
import time

import redis

name = sys.argv[1]
if len(sys.argv) > 2:
    client = redis.Redis.from_url(os.environ["KVSTORE_URL"])
    reader = redis.Redis.from_url(sys.argv[2])
else:
    client = reader = redis.RedisCluster.from_url(os.environ["KVSTORE_URL"], read_from_replicas=True)

count = 0
while not client.get("stop"):
    count += 1
    for key in ("{a}" + name, "{b}" + name):
        assert client.incr(key) == count

        # The cluster client lets the master and the replica take turns.
        values = [reader.getrange(key, 0, -1) for _ in range(2)]
        assert values == [b"%d" % count] * 2, f"{key} is {values} after {count} increments"
    time.sleep(0.01)

print(f"{name} counted to {count}.")
