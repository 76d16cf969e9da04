"""Runs the image without an engine: unpacked and read-only, as its user, in namespaces of its own."""

import copy
import itertools
import json
import os
import shutil
import signal
import subprocess
from dataclasses import dataclass
from pathlib import Path
from typing import Self

from harness import HERE, Word, artifact, attempt, bind, run, start
from network import GATEWAY, Network


class Image:
    def __init__(self) -> None:
        self.archive, self.files = artifact("torc-image.tar"), HERE / "image"
        # Copying checks every digest.
        run("skopeo", "--insecure-policy", "--tmpdir", HERE, "copy", f"oci-archive:{self.archive}", "dir:blobs")
        manifest = json.loads((HERE / "blobs/manifest.json").read_text())
        config, *layers = (HERE / "blobs" / blob["digest"][7:] for blob in [manifest["config"], *manifest["layers"]])
        self.description = json.loads(config.read_text())
        self.config = self.description["config"]
        self.files.mkdir()
        for layer in layers:
            run("tar", "--numeric-owner", "-xf", layer, "-C", self.files)

    def with_program(self, program: Path) -> Self:
        """The same image with another `torc`."""
        other = copy.copy(self)
        other.files = HERE / "other-image"
        run("cp", "--archive", "--link", self.files, other.files)
        run("install", program, other.files / "usr/bin/torc")
        return other

    def volume(self, name: str, first_mounted_at: str) -> Path:
        """A named volume. As with Docker, a new one is like the image's folder, or else root's."""
        folder, model = HERE / "volumes" / name, self.files / first_mounted_at.lstrip("/")
        if not folder.exists():
            folder.parent.mkdir(exist_ok=True)
            run("cp", "--archive", model, folder) if model.exists() else folder.mkdir()
        return folder


@dataclass
class Mount:
    source: Path
    target: str
    read_only: bool = False


class Container:
    numbers = itertools.count()

    def __init__(
        self, image: Image, network: Network, name: str, variables: dict[str, str], mounts: list[Mount]
    ) -> None:
        self.image, self.name, self.user = image, name, image.config["User"]
        self.variables = dict(variable.split("=", 1) for variable in image.config["Env"]) | variables
        self.root = HERE / f"{name}.{next(self.numbers)}"
        run("cp", "--archive", "--link", image.files, self.root)
        (self.root / "proc").mkdir()
        (self.root / "etc/hosts").write_text("127.0.0.1 localhost\n")
        (self.root / "etc/resolv.conf").write_text(f"nameserver {GATEWAY}\n")
        for device in ["dev/null", "dev/zero", "dev/urandom"]:
            bind(f"/{device}", self.root / device)
        for mount in mounts:
            bind(mount.source, self.root / mount.target.lstrip("/"), read_only=mount.read_only)
        run("mount", "--rbind", self.root, self.root)
        run("mount", "-o", "remount,bind,ro", self.root)

        # It keeps the namespaces while the program restarts.
        hold = ["unshare", "--net", "--uts", "sh", "-c", 'hostname "$0" && echo && exec sleep infinity', name]
        self.holder = subprocess.Popen(hold, stdout=subprocess.PIPE)
        self.holder.stdout.readline()
        self.address = network.attach(self.holder.pid)

    def command(self, *words: str) -> list[Word]:
        user, group = self.user.split(":")
        enter = [shutil.which("nsenter"), f"--target={self.holder.pid}", "--net", "--uts"]
        isolate = [shutil.which("unshare"), "--pid", "--fork", "--mount-proc", f"--root={self.root}"]
        return [*enter, *isolate, f"--setuid={user}", f"--setgid={group}", *words]

    def start(self, arguments: list[str] | None = None) -> None:
        words = self.image.config["Entrypoint"] + (arguments or self.image.config["Cmd"])
        self.process = start(self.name, *self.command(*words), env=self.variables)

    def exec(self, *words: str) -> str:
        return run(*self.command(*words), env=self.variables)

    def attempt(self, *words: str) -> subprocess.CompletedProcess[str]:
        return attempt(*self.command(*words), env=self.variables)

    def signal(self, number: signal.Signals) -> None:
        if self.process.poll() is None:
            os.killpg(self.process.pid, number)

    def remove(self) -> None:
        self.holder.kill()
        self.holder.wait()
