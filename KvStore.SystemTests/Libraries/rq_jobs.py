"""RQ: a worker, and a program that sends it jobs and waits for their results."""
import subprocess
import sys
import time

from rq import Queue, Worker

from cluster import client, lose_leader, until_it_works


def add(x, y):
    return x + y


def finish(queue):
    """Enqueues a job, and waits for its result."""
    job = until_it_works(lambda: queue.enqueue("rq_jobs.add", 2, 3))
    deadline = time.monotonic() + 60
    while until_it_works(lambda: job.get_status()) != "finished":
        assert time.monotonic() < deadline, job.get_status()
        time.sleep(0.05)
    assert until_it_works(lambda: job.result) == 5


if __name__ == "__main__":
    jobs = Queue(connection=client)
    if sys.argv[1:] == ["worker"]:
        Worker([jobs], connection=client).work()
    else:
        worker = subprocess.Popen([sys.executable, __file__, "worker"], stdin=subprocess.DEVNULL)
        try:
            finish(jobs)
            lose_leader()
            finish(jobs)
        finally:
            worker.terminate()
            worker.wait()
