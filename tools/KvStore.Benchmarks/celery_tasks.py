"""One round of the Celery workload: a producer sends tasks to a worker with four processes, and reads their results.

ScriptRound describes the arguments and the output. The worker runs this file too, with its queue as a third argument.
"""
import os
import signal
import subprocess
import sys
import threading
import time

from celery import Celery

RESULT_TIMEOUT_SECONDS = 60

url = f"redis://127.0.0.1:{sys.argv[1]}"
app = Celery("bench", broker=url, backend=url)


@app.task(name="add")
def add(x, y):
    return x + y


def work(queue):
    def exit_with_producer():
        os.read(sys.stdin.fileno(), 1)  # The pipe closes even if the producer is killed.
        os.killpg(os.getpid(), signal.SIGKILL)

    threading.Thread(target=exit_with_producer, daemon=True).start()
    app.worker_main(["worker", "--queues", queue, "--concurrency=4", "--without-mingle"])


def produce(count):
    queue = f"bench{os.getpid()}"
    app.conf.task_default_queue = queue
    command = [sys.executable, *sys.argv, queue]
    with subprocess.Popen(command, stdin=subprocess.PIPE, stdout=subprocess.DEVNULL, start_new_session=True):
        add.delay(0, 0).get(RESULT_TIMEOUT_SECONDS)  # Waits for the worker to start.

        start = time.perf_counter()
        results = []
        latencies = []
        for number in range(count):
            sent = time.perf_counter()
            results.append(add.delay(number, 1))
            latencies.append(1000 * (time.perf_counter() - sent))
        for number, result in enumerate(results):
            assert result.get(RESULT_TIMEOUT_SECONDS) == number + 1
        print(*(f"{figure:.4f}" for figure in [time.perf_counter() - start, *latencies]), end="")


if len(sys.argv) > 3:
    work(sys.argv[3])
else:
    produce(int(sys.argv[2]))
