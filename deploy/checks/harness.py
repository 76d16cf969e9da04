"""What all checks use. `cargo xtask dist --check` starts each in an empty folder and in namespaces of its own."""

import os
import subprocess
import sys
import time
from collections.abc import Callable
from pathlib import Path
from typing import Any

PROJECT = Path(__file__).resolve().parents[2]
ARTIFACTS = Path(sys.argv[1])
HERE = Path.cwd()
PATIENCE_SECONDS = 240

Word = str | Path

# The checks mount file systems and change the network, which must never happen to the machine itself.
if os.getpid() != 1:
    sys.exit("run this by `cargo xtask dist --check`")


class Failure(Exception):
    """Something is not as it should be."""


def attempt(*words: Word, **options: Any) -> subprocess.CompletedProcess[str]:
    """Runs a program, however it ends."""
    return subprocess.run(words, capture_output=True, text=True, timeout=PATIENCE_SECONDS + 60, check=False, **options)


def run(*words: Word, **options: Any) -> str:
    """Runs a program that must succeed, and gives its output."""
    ended = attempt(*words, **options)
    if ended.returncode != 0:
        raise Failure(f"`{' '.join(map(str, words))}` ended with {ended.returncode}:\n{ended.stdout}{ended.stderr}")
    return ended.stdout.strip()


def start(name: str, *words: Word, **options: Any) -> subprocess.Popen[bytes]:
    """Starts a program in a process group of its own, with its output in NAME.log."""
    with open(HERE / f"{name}.log", "ab") as log:
        return subprocess.Popen(words, stdout=log, stderr=log, start_new_session=True, **options)


def expect(what: str, holds: object, found: object = "") -> None:
    if not holds:
        raise Failure(f"not so: {what}\n{found}")
    print(f"   {what}")


def expect_equal(what: str, found: object, wanted: object) -> None:
    expect(what, found == wanted, f"found {found!r}, wanted {wanted!r}")


def eventually(what: str, holds: Callable[[], object]) -> None:
    """Waits until something holds. A failure on the way counts as "not yet"."""
    deadline = time.monotonic() + PATIENCE_SECONDS
    last: object = ""
    while time.monotonic() < deadline:
        try:
            if holds():
                return expect(what, True)
        except (Failure, OSError) as failure:
            last = failure
        time.sleep(1)
    expect(f"{what} (within {PATIENCE_SECONDS} s)", False, last)


def artifact(pattern: str) -> Path:
    [only] = ARTIFACTS.glob(pattern)
    return only


def version() -> str:
    return artifact("*.tar.gz").name.removeprefix("torc-").split("-linux-")[0]


def bind(source: Word, target: Path, *, read_only: bool = False) -> None:
    """Mounts a file or folder at another place too."""
    target.parent.mkdir(parents=True, exist_ok=True)
    if Path(source).is_dir():
        target.mkdir(exist_ok=True)
    else:
        target.touch()
    run("mount", "--bind", "--read-only" if read_only else "--read-write", source, target)


os.umask(0o022)
run("ip", "link", "set", "lo", "up")
