"""What the programs in Python share: where the nodes are, and what to do when the leader dies."""
import os
import sys
import time

import redis
from redis.sentinel import Sentinel

NODES = [(host, int(port)) for host, port in (node.split(":") for node in os.environ["KVSTORE_NODES"].split(","))]

client = Sentinel(NODES).master_for("mymaster")


def lose_leader():
    """Says that this program is in the middle of its work, and returns when the leader is dead."""
    print("ready", flush=True)
    sys.stdin.read()


def until_it_works(act):
    """Does something until the store takes it, as applications do while nobody leads."""
    deadline = time.monotonic() + 60
    while True:
        try:
            return act()
        except redis.RedisError:
            if time.monotonic() > deadline:
                raise
            time.sleep(0.1)
