"""The Debian package installs, upgrades and purges. It never starts a node, and never deletes data."""

import re

from harness import HERE, PROJECT, artifact, expect, expect_equal, run
from scratch_root import ScratchRoot

package = artifact("*.deb")
run("lintian", "--fail-on", "error,warning", package)
run("shellcheck", *(PROJECT / "deploy/debian" / script for script in ["postinst", "prerm", "postrm"]))
print("   lintian and shellcheck find nothing")

system = ScratchRoot()
# The scripts must believe that systemd runs and that the node is active. What they ask of it is written down.
(system / "/run/systemd/system").mkdir(parents=True)
(system / "/usr/sbin/policy-rc.d").unlink(missing_ok=True)
for path in ["/usr/bin/systemctl", "/bin/systemctl"]:
    (system / path).write_text('#!/bin/sh\necho "$@" >> /tmp/asked\n')
    (system / path).chmod(0o755)


def orders() -> list[str]:
    """What systemd was told to do to units since the last call."""
    asked = (system / "/tmp/asked").read_text()
    (system / "/tmp/asked").unlink()
    return re.findall(r"\b(start|restart|stop|kill|enable)\b", asked)


system.install(package)
expect_equal("installing starts nothing", orders(), [])
expect_equal("dpkg finds all files as packed", system.run("dpkg", "--verify", "torc"), "")
expect("both programs run", system.run("torc", "--version") and system.run("torc-migrate", "--version"))
expect("there is an account without a shell", system.run("getent", "passwd", "torc").endswith("/nologin"))

kept = ["/var/lib/torc/identity", "/etc/torc/torc.toml", "/etc/torc/token"]
for path in kept:
    (system / path).parent.mkdir(exist_ok=True)
    (system / path).write_text("kept")

run("dpkg-deb", "--raw-extract", package, "next")
control = HERE / "next/DEBIAN/control"
control.write_text(re.sub(r"(?m)^Version: .*", r"\g<0>+1", control.read_text()))
run("dpkg-deb", "-Znone", "--build", "next", "next.deb")
said = system.install(HERE / "next.deb")
expect("it upgrades", system.run("dpkg-query", "--show", "torc").endswith("+1"))
expect_equal("upgrading neither stops nor restarts the node", orders(), [])
expect("it says how to restart", "may-stop" in said, said)

enabled = system / "/etc/systemd/system/multi-user.target.wants/torc.service"
enabled.parent.mkdir(exist_ok=True)
enabled.unlink(missing_ok=True)
enabled.symlink_to("/usr/lib/systemd/system/torc.service")
system.run("apt-get", "purge", "--yes", "torc")
expect_equal("purging stops the node", orders(), ["stop"])
expect("program and unit are gone", not (system / "/usr/bin/torc").exists() and not enabled.is_symlink())
expect("data, settings and token are kept", all((system / path).read_text() == "kept" for path in kept))
