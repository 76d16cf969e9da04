"""The driver's side for the Python programs: see xtask/src/frameworks/subject.rs."""

import os
import sys

NAME = os.environ["NAME"]
NODES = [(node.split(":")[0], int(node.split(":")[1])) for node in os.environ["NODES"].split()]


def say(line):
    """Celery's workers redirect sys.stdout."""
    os.write(1, f"{line}\n".encode())


def serve(operation):
    for line in sys.stdin:
        number = int(line)
        try:
            operation(number)
            say(f"ok {number}")
        except Exception as error:  # noqa: BLE001 - the driver judges every error
            say(f"error {number} {error!r}")
