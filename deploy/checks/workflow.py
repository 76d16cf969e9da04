"""The workflows are sound. The release pins its actions by commit, and its files name the image that it pushes."""

import os
import re
import shutil

from harness import HERE, PROJECT, expect, expect_equal, run

IMAGE = "ghcr.io/owner/torc:1.2.3"
BUILT = {
    "amd64": ["linux-amd64.tar.gz", "amd64.deb", "torc-image.tar"],
    "arm64": ["linux-arm64.tar.gz", "arm64.deb", "torc-image.tar"],
    "macos": ["macos-arm64.tar.gz"],
}
workflow = PROJECT / ".github/workflows/release.yml"


def script_of(step: str) -> str:
    text = workflow.read_text().split(f"- name: {step}\n")[1]
    return text.split("run: |\n")[1].split("\n\n")[0]


def gather() -> None:
    """Runs the step that fills the folder `release`, on empty artifacts."""
    shutil.copytree(PROJECT / "deploy", HERE / "deploy")
    for platform, names in BUILT.items():
        folder = HERE / "built" / platform
        folder.mkdir(parents=True)
        for name in names:
            (folder / name).touch()
        (folder / "SHA256SUMS").write_text(run("sha256sum", *names, cwd=folder))
    github = {"GITHUB_REF_NAME": "v1.2.3", "GITHUB_REPOSITORY": "Owner/Torc", "GITHUB_ENV": "variables"}
    run("bash", "-euo", "pipefail", "-c", script_of("Gather the files"), env=os.environ | github)


run("actionlint", *workflow.parent.glob("*.yml"))
print("   actionlint finds nothing")
actions = re.findall(r"uses: (\S+)", workflow.read_text())
expect_equal("all actions are pinned", [action for action in actions if not re.search("@[0-9a-f]{40}$", action)], [])

gather()
release = HERE / "release"
expect("later steps learn the image's name", f"IMAGE={IMAGE}" in (HERE / "variables").read_text().split())
expect("the image is pushed under that name", '--tag "$IMAGE" ' in script_of("Push image and chart"))
compose = (release / "compose.yaml").read_text()
chart = run("helm", "template", *release.glob("*.tgz"))
for what, text in [("Compose file", compose), ("chart", chart)]:
    expect_equal(f"the released {what} names that image", set(re.findall(r' image: "?([^"\s]+)', text)), {IMAGE})
expect("Compose may pull it", "pull_policy" not in compose)
expect("the tarball for macOS is released", "macos-arm64.tar.gz" in (release / "SHA256SUMS").read_text())
