"""Celery through Sentinel: this process adds jobs, and a worker does them."""

import subprocess
import sys

from celery import Celery
from driver import NODES, say, serve

app = Celery("celery_jobs", broker=";".join(f"sentinel://{host}:{port}" for host, port in NODES))
app.conf.broker_transport_options = {"master_name": "mymaster"}


@app.task
def job(number):
    say(f"done {number}")


if __name__ == "__main__":
    words = ["-m", "celery", "-q", "-A", "celery_jobs", "worker", "--concurrency", "1"]
    subprocess.Popen([sys.executable, *words], stdin=subprocess.DEVNULL)
    serve(job.delay)
