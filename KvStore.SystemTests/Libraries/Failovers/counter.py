"""Increments a counter with redis-py at its defaults, until the key "stop" exists."""
import os
import sys
import time

import redis

client = redis.Redis.from_url(os.environ["KVSTORE_URL"])
name = sys.argv[1]
count = 0
while not client.get("stop"):
    count += 1
    assert client.incr(name) == count
    time.sleep(0.005)

print(f"{name} counted to {count}.")
