"""The tarball is complete, asks for no newer glibc than promised, and works as the README says."""

import re

import tour
from harness import ARTIFACTS, HERE, artifact, expect, expect_equal, run

GLIBC_MAX = (2, 34)

summed = {line.split(":")[0] for line in run("sha256sum", "--check", "SHA256SUMS", cwd=ARTIFACTS).splitlines()}
expect_equal("SHA256SUMS covers all files", summed | {"SHA256SUMS"}, {file.name for file in ARTIFACTS.iterdir()})

tarball = artifact("*.tar.gz")
run("tar", "xf", tarball)
top = HERE / tarball.name.removesuffix(".tar.gz")

for program in ["torc", "torc-migrate"]:
    versions = re.findall(r"GLIBC_(\d+)\.(\d+)", run("objdump", "--dynamic-syms", top / "bin" / program))
    newest = max((int(major), int(minor)) for major, minor in versions)
    expect(f"{program} needs at most glibc 2.34", newest <= GLIBC_MAX, f"it needs {newest}: build on Debian 12")

for file, text in [
    ("man/man1/torc.1", ".TH"),
    ("man/man1/torc-serve.1", ".TH"),
    ("zsh/site-functions/_torc", "#compdef torc"),
    ("fish/vendor_completions.d/torc.fish", "complete -c torc"),
    ("doc/torc/LICENSE", "Apache License"),
    # The allocator's C code has a licence of its own, deep inside its crate.
    ("doc/torc/third-party-licences.txt", "Microsoft Corporation, Daan Leijen"),
]:
    expect(f"it has {file}", text in (top / "share" / file).read_text())

complete = 'source "$0"; COMP_WORDS=(torc ser); COMP_CWORD=1; _torc torc ser torc; echo "${COMPREPLY[@]}"'
completions = top / "share/bash-completion/completions/torc"
expect_equal("bash completes a command", run("bash", "-c", complete, completions), "serve")

tour.follow(top / "bin")
