"""The release workflow is sound, and its actions are pinned by commit."""

import re

from harness import PROJECT, expect_equal, run

workflow = PROJECT / ".github/workflows/release.yml"
run("actionlint", workflow)
print("   actionlint finds nothing")
actions = re.findall(r"uses: (\S+)", workflow.read_text())
expect_equal("all actions are pinned", [action for action in actions if not re.search("@[0-9a-f]{40}$", action)], [])
