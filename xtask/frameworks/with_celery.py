"""Celery with Torc as broker and result store: a chord, a chain, a countdown, a retry, and control by pub/sub."""

from celery import Celery, chord

from cluster import PATIENCE_S, URLS, check_runs, connect, kill_leader, note_run, same, until, workers

JOBS = 150
app = Celery("with_celery", broker=URLS[0], backend=URLS[1])
app.conf.task_acks_late = True


@app.task
def square(number):
    note_run(number)
    if number == JOBS // 3:
        kill_leader()
    return number * number


@app.task
def total(numbers):
    note_run("total")
    return sum(numbers)


@app.task(bind=True)
def flaky(task):
    note_run("flaky")
    if task.request.retries < 2:
        raise task.retry(countdown=0.2)
    return 1000


def worker(number):
    return f"celery -q -A with_celery -b {URLS[number]} worker -n w{number} --concurrency 2 --without-mingle"


if __name__ == "__main__":
    with workers(worker):
        until(lambda: len(app.control.ping(limit=2)) == 2)
        chained = (flaky.s() | square.s()).apply_async(countdown=1)
        summed = chord(square.s(number) for number in range(JOBS))(total.s())
        same(summed.get(PATIENCE_S), sum(number * number for number in range(JOBS)))
        same(chained.get(PATIENCE_S), 1000 * 1000)
        # The kill may have disconnected the workers' subscriptions, and a ping is lost until they are back.
        until(lambda: len(app.control.ping(limit=2)) == 2)
        until(lambda: connect(0).exists("celery", "unacked", "unacked_index") == 0)
    check_runs([*range(JOBS), 1000, "total"] + 3 * ["flaky"])
