"""RQ with forking workers: results, dependencies, a scheduled job, and a job that fails in all its attempts."""

from datetime import timedelta

from rq import Queue, Retry, Worker

from cluster import URLS, check_runs, connect, kill_leader, note_run, same, until, workers

JOBS = 60


def square(number):
    note_run(number)
    if number == JOBS // 3:
        kill_leader()
    return number * number


if __name__ == "__main__":
    queue = Queue(connection=connect(0))
    with workers(lambda number: f"rq.cli worker --quiet --with-scheduler --url {URLS[number]}"):
        until(lambda: Worker.count(queue=queue) == 2)
        jobs = [queue.enqueue_in(timedelta(seconds=1), "with_rq.square", 0)]
        for number in range(1, JOBS):
            jobs.append(queue.enqueue("with_rq.square", number, depends_on=None if number % 5 else jobs[-1]))
        failing = queue.enqueue("with_rq.square", "text", retry=Retry(max=2))
        until(lambda: queue.finished_job_registry.count + queue.failed_job_registry.count == JOBS + 1)
        same([job.return_value() for job in jobs], [number * number for number in range(JOBS)])
        same(queue.failed_job_registry.get_job_ids(), [failing.id])
        same(sum(worker.successful_job_count for worker in Worker.all(queue=queue)), JOBS)
    same([queue.count, queue.started_job_registry.count, queue.deferred_job_registry.count], [0, 0, 0])
    check_runs([*range(JOBS)] + 3 * ["text"])
