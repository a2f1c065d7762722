"""Shared by the Python programs: the addresses, and failover helpers."""
import os
import select
import sys
import time

import redis
from redis.sentinel import Sentinel

URL = os.environ.get("KVSTORE_URL")  # The primary endpoint. Without it, the programs use the nodes as sentinels.
NODES = [] if URL else [
    (host, int(port)) for host, port in (node.split(":") for node in os.environ["KVSTORE_NODES"].split(","))]

client = redis.from_url(URL) if URL else Sentinel(NODES).master_for("mymaster")


def lose_leader():
    """Tells the test that the first half is done, and returns once the leader has been killed."""
    print("ready", flush=True)
    sys.stdin.read()


def repeat_during_failover(act):
    """Repeats an action while the test kills the leader and, for the primary endpoint, brings it back.

    Only a lost connection is tolerated, which is how a write of unknown outcome ends. Any error reply fails the test.
    """
    print("ready", flush=True)
    while not select.select([sys.stdin], [], [], 0.1)[0]:
        try:
            act()
        except redis.ConnectionError as error:
            print(error)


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
