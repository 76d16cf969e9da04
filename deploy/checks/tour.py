"""The README's first commands, against an installed `torc`."""

import os
import signal
from pathlib import Path

from harness import HERE, PROJECT, eventually, expect, expect_equal, run, start


def follow(programs: Path) -> None:
    environment = os.environ | {"PATH": f"{programs}:{os.environ['PATH']}"}
    dev = start("dev", programs / "torc", "dev", "--dir", "demo", env=environment)
    eventually("torc dev is ready", lambda: "ready" in (HERE / "dev.log").read_text().splitlines())
    block = (PROJECT / "README.md").read_text().split("```console")[1].split("```")[0]
    steps = block.split("\n$ ")[1:]
    expect("the README has commands", steps)
    for step in steps:
        command, _, shown = step.partition("\n")
        # Only on a terminal does redis-cli name the type, and quote a string.
        piped = shown.replace("(integer) ", "").strip().strip('"')
        expect_equal(command, run("bash", "-c", command, env=environment), piped)
    dev.send_signal(signal.SIGINT)
    expect_equal("Ctrl-C stops it", dev.wait(60), 0)
