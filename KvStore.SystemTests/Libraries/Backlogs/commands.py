"""Large requests, long scripts and long scans with redis-py. The argument names the case to run."""
import json
import os
import sys
import time

import redis

client = redis.from_url(os.environ["KVSTORE_URL"], decode_responses=True)


def concatenate_in_script():
    """The intermediate strings add up to 250 MB of garbage."""
    script = "local text = '' for i = 1, 5000 do text = text .. string.format('%020d', i) end return text"

    assert client.eval(script, 0) == "".join(f"{number:020}" for number in range(1, 5_001))


def decode_json_in_script():
    job = json.dumps({"attempts": 2, "items": [{"id": number, "name": f"item {number}"} for number in range(10)]})
    script = "local sum = 0 for i = 1, 50000 do sum = sum + cjson.decode(ARGV[1]).attempts end return sum"

    assert client.eval(script, 0, job) == 100_000


def keep_loaded_scripts():
    """Another application's one-off scripts evict neither an idle script nor one in constant use."""
    idle = client.script_load("return 'idle'")
    in_use = client.script_load("return 'in use'")
    other = redis.from_url(os.environ["KVSTORE_URL"])

    for number in range(1_100):
        assert other.eval(f"return {number}", 0) == number
        assert client.evalsha(in_use, 0) == "in use"

    assert client.evalsha(idle, 0) == "idle"


def name_many_keys():
    values = {f"session:{number}": f"{number}" for number in range(120_000)}
    client.mset(values)

    assert client.mget(list(values)) == list(values.values())
    assert sorted(client.keys("session:*")) == sorted(values)
    assert client.delete(*values) == 120_000
    assert client.dbsize() == 0


def send_before_reading():
    """redis-py sends a whole pipeline before it reads a reply. The requests exceed the kernel's buffers."""
    pages = {f"cache:page:{number:064}": f"{number:01024}" for number in range(1_000)}
    client.mset(pages)
    pipeline = client.pipeline(transaction=False)
    for key in list(pages) * 200:
        pipeline.get(key)

    assert pipeline.execute() == list(pages.values()) * 200


def close_while_blocked():
    """A worker that has closed its connection takes no job, even with 300 KB of requests behind its BRPOP."""
    worker = client.connection_pool.make_connection()
    worker.send_packed_command(worker.pack_commands([("BRPOP", "jobs", 0), *[("EXISTS", "k" * 1_000)] * 300]))
    wait_for_blocked_clients(1)

    worker.disconnect()

    wait_for_blocked_clients(0)
    client.lpush("jobs", "job")
    assert client.lrange("jobs", 0, -1) == ["job"]


def wait_for_blocked_clients(count):
    deadline = time.monotonic() + 60
    while client.info("clients")["blocked_clients"] != count:
        assert time.monotonic() < deadline, f"Timed out waiting for {count} blocked clients."
        time.sleep(0.05)


def scan():
    scan_while_replacing(
        add=lambda to, names: to.mset(dict.fromkeys(names, 1)),
        remove=lambda to, names: to.delete(*names),
        read_page=lambda to, cursor, count: to.scan(cursor, count=count))


def hscan():
    scan_while_replacing(
        add=lambda to, names: to.hset("hash", mapping=dict.fromkeys(names, 1)),
        remove=lambda to, names: to.hdel("hash", *names),
        read_page=lambda to, cursor, count: to.hscan("hash", cursor, count=count))


def sscan():
    scan_while_replacing(
        add=lambda to, names: to.sadd("set", *names),
        remove=lambda to, names: to.srem("set", *names),
        read_page=lambda to, cursor, count: to.sscan("set", cursor, count=count))


def zscan():
    scan_while_replacing(
        add=lambda to, names: to.zadd("zset", dict.fromkeys(names, 1)),
        remove=lambda to, names: to.zrem("zset", *names),
        read_page=lambda to, cursor, count: to.zscan("zset", cursor, count=count))


def scan_while_replacing(add, remove, read_page):
    """Scans 40,000 names. After each call, the oldest two are replaced, and ten other scans advance."""
    size = 40_000
    max_calls = 6_000  # Redis takes about 4,000.
    names = [f"job:{number:06}" for number in range(size + 2 * max_calls)]
    add(client, names[:size])

    # The other scans have other page sizes, so that they do not share the first one's cursors.
    page_sizes = [10, *range(1, 10), 11]
    cursors = [0] * len(page_sizes)
    found = set()
    for replaced in range(0, 2 * max_calls, 2):
        pipeline = client.pipeline(transaction=False)
        for cursor, page_size in zip(cursors, page_sizes):
            read_page(pipeline, cursor, page_size)
        remove(pipeline, names[replaced:replaced + 2])
        add(pipeline, names[size + replaced:size + replaced + 2])
        pages = pipeline.execute()[:len(cursors)]

        cursors = [cursor for cursor, _ in pages]
        found.update(item[0] if isinstance(item, tuple) else item for item in pages[0][1])  # ZSCAN adds the score.
        if cursors[0] == 0:
            break

    assert cursors[0] == 0, f"The scan has not ended after {max_calls} calls."
    assert found >= set(names[replaced:size]), "The scan has missed names that were there all the time."
    assert found <= set(names[:size + replaced]), "The scan has returned names that were never there."


globals()[sys.argv[1]]()
