"""Shared by the Python programs: the node addresses, and failover helpers."""
import os
import sys
import time

import redis
from redis.sentinel import Sentinel

NODES = [(host, int(port)) for host, port in (node.split(":") for node in os.environ["KVSTORE_NODES"].split(","))]

client = Sentinel(NODES).master_for("mymaster")


def lose_leader():
    """Tells the test that the first half is done, and returns once the leader has been killed."""
    print("ready", flush=True)
    sys.stdin.read()


def until_it_works(act):
    """Retries an action until it succeeds, as applications do during a failover."""
    deadline = time.monotonic() + 60
    while True:
        try:
            return act()
        except redis.RedisError:
            if time.monotonic() > deadline:
                raise
            time.sleep(0.1)
