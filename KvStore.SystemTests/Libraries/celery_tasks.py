"""Celery: a worker, and a program that sends it tasks and waits for their results."""
import subprocess
import sys

import redis
from celery import Celery, group

from cluster import NODES, URL, lose_leader, repeat_during_failover

if URL:
    app = Celery("celery_tasks", broker=f"{URL}/0", backend=f"{URL}/1")
else:
    url = ";".join(f"sentinel://{host}:{port}/0" for host, port in NODES)
    app = Celery("celery_tasks", broker=url, backend=url)
    app.conf.broker_transport_options = {"master_name": "mymaster"}
    app.conf.result_backend_transport_options = {"master_name": "mymaster"}
    app.conf.task_publish_retry_policy = {"max_retries": 100}  # The default of three ends before a leader is elected.


@app.task
def add(x, y):
    return x + y


def count():
    """Sends tasks one by one and as a group, one of them with a delay and one with an argument of 800 kB."""
    assert [add.delay(i, i) for i in range(5)][-1].get(timeout=60) == 8
    assert group(add.s(i, 1) for i in range(5))().get(timeout=60) == [1, 2, 3, 4, 5]
    assert add.apply_async((2, 3), countdown=1).get(timeout=60) == 5
    assert len(add.delay("x" * 800_000, "y").get(timeout=60)) == 800_001


if __name__ == "__main__":
    worker = subprocess.Popen([sys.executable, "-m", "celery", "-A", "celery_tasks", "worker", "--pool=solo", "--loglevel=INFO"],
                              stdin=subprocess.DEVNULL)
    try:
        count()
        if URL:
            repeat_during_failover(lambda: add.delay(1, 1))
        else:
            lose_leader()
        assert worker.poll() is None, "The worker has exited."
        count()
        if URL:
            assert redis.from_url(f"{URL}/1").keys("celery-task-meta-*")
            assert not redis.from_url(f"{URL}/0").keys("celery-task-meta-*")
    finally:
        worker.terminate()
        worker.wait()
