"""Celery: a worker, and a program that sends it numbered tasks. See JobQueueFailoverTests."""
import os
import subprocess
import sys
import time

import redis
from celery import Celery

app = Celery("celery_jobs", broker=os.environ["KVSTORE_URL"])
client = redis.from_url(os.environ["KVSTORE_URL"])


@app.task
def record(number):
    client.rpush("runs", number)


def wait_until(condition):
    while not condition():
        time.sleep(0.02)


if __name__ == "__main__":
    count = int(sys.argv[1])
    worker = subprocess.Popen([sys.executable, "-m", "celery", "-A", "celery_jobs", "worker", "--pool=solo"],
                              stdin=subprocess.DEVNULL, cwd=os.path.dirname(__file__))
    try:
        for number in range(count):
            if number % 100 == 0:
                wait_until(lambda: int(client.get("allowed") or 0) > number)
            record.delay(number)
        wait_until(lambda: client.llen("runs") >= count and client.llen("celery") == 0)
    finally:
        worker.terminate()
        worker.wait()
