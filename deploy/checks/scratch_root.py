"""A copy of this machine's system to install into: an overlay, whose changes go to memory."""

from pathlib import Path

from harness import HERE, Word, bind, run


class ScratchRoot:
    def __init__(self) -> None:
        layers, self.path = HERE / "layers", HERE / "system"
        layers.mkdir()
        run("mount", "-t", "tmpfs", "tmpfs", layers)
        for folder in [layers / "upper", layers / "scratch", self.path]:
            folder.mkdir()
        options = "lowerdir=/,upperdir=layers/upper,workdir=layers/scratch"
        run("mount", "-t", "overlay", "overlay", "-o", options, self.path)
        for folder in ["dev", "run", "tmp"]:
            run("mount", "-t", "tmpfs", "tmpfs", self.path / folder)
        for path in ["/proc", "/dev/null", "/dev/zero", "/dev/urandom"]:
            bind(path, self / path)
        # This machine may have a node of its own.
        self.run("rm", "-rf", "/etc/torc", "/var/lib/torc", "/etc/systemd/system/torc.service", "/usr/local/bin/torc")
        self.run("dpkg", "--purge", "torc")

    def __truediv__(self, path: str) -> Path:
        return self.path / path.lstrip("/")

    def command(self, *words: Word) -> list[Word]:
        return ["chroot", self.path, "env", "PATH=/usr/sbin:/usr/bin:/sbin:/bin", *words]

    def run(self, *words: Word) -> str:
        return run(*self.command(*words))

    def install(self, package: Path) -> str:
        (self / "/tmp/torc.deb").write_bytes(package.read_bytes())
        return self.run("apt-get", "install", "--yes", "--no-install-recommends", "/tmp/torc.deb")
