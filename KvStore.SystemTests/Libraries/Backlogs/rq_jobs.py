"""RQ with thousands of jobs. The argument names the case to run."""
import os
import sys

import redis
from rq import Queue
from rq.job import Job

client = redis.from_url(os.environ["KVSTORE_URL"])
queue = Queue(connection=client)


def enqueue(count):
    """Enqueues jobs in one transaction, which has several commands for each, and returns their IDs."""
    jobs = queue.enqueue_many([Queue.prepare_data("math.sqrt", (number,)) for number in range(count)])
    return [job.id for job in jobs]


def enqueue_many():
    ids = enqueue(3_000)

    assert queue.job_ids == ids
    jobs = Job.fetch_many(ids, connection=client)
    assert [job.args for job in jobs] == [(number,) for number in range(3_000)]
    assert {job.get_status(refresh=False) for job in jobs} == {"queued"}


def empty():
    for _ in range(10):
        enqueue(1_000)
    assert queue.count == 10_000

    assert queue.empty() == 10_000

    assert queue.count == 0
    assert client.keys("rq:job:*") == []


globals()[sys.argv[1]]()
