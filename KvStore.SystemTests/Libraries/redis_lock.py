"""redis-py: a lock that stays locked when the leader dies."""
from cluster import client, lose_leader, until_it_works

door = client.lock("python:door", timeout=600)
assert door.acquire()
assert not client.lock("python:door", timeout=600).acquire(blocking=False)

lose_leader()

assert not until_it_works(lambda: client.lock("python:door", timeout=600).acquire(blocking=False))
assert door.owned() and door.extend(600)
door.release()
with client.lock("python:door", timeout=600, blocking_timeout=10):
    assert door.locked()
assert not door.locked()
