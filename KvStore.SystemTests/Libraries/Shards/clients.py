"""Uses the cluster client of redis-py on all shards until the key {c}stop exists."""
import os

from redis.cluster import RedisCluster

client = RedisCluster.from_url(os.environ["KVSTORE_URL"])
client.incr("c")
rounds = 0
is_last = False
while not is_last:
    is_last = client.get("{c}stop")
    rounds += 1
    pipeline = client.pipeline()
    for tag in "abc":
        pipeline.incr("{%s}python" % tag)
    assert pipeline.execute() == [rounds] * 3

assert sorted(client.scan_iter("*python")) == [b"{a}python", b"{b}python", b"{c}python"]
assert client.eval("return redis.call('get', KEYS[1])", 1, "{a}python") == b"%d" % rounds
print(f"redis-py counted to {rounds}.")
