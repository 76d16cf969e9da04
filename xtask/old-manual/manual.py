"""Finds the command lines in a release's manual."""

import re
import shlex
from collections.abc import Iterator
from dataclasses import dataclass
from pathlib import Path

BLOCK = re.compile(r"^ *```(\w*)\n(.*?)^ *```", re.MULTILINE | re.DOTALL)
IN_TEXT = re.compile(r"`((?:sudo )?torc\s[^`]*)`")


@dataclass
class Line:
    page: str
    text: str
    is_in_block: bool


def lines_of(source: Path) -> Iterator[Line]:
    """All commands of the shell blocks, and then each `torc …` of the running text once."""
    in_text: dict[str, Line] = {}
    for file in [source / "README.md", *sorted(source.glob("docs/**/*.md"))]:
        page = str(file.relative_to(source))
        markdown = file.read_text()
        for language, block in BLOCK.findall(markdown):
            if language in ("sh", "console"):
                yield from (Line(page, text, True) for text in commands_in(block, language == "console"))
        for span in IN_TEXT.findall(BLOCK.sub("", markdown)):
            text = " ".join(span.split())
            in_text.setdefault(text, Line(page, text, False))
    yield from (in_text[text] for text in sorted(in_text))


def commands_in(block: str, has_prompts: bool) -> Iterator[str]:
    command = ""
    for line in map(str.strip, block.replace("\\\n", " ").splitlines()):
        if has_prompts and not command and not line.startswith("$ "):
            continue
        command += " " + re.sub(r"(^|\s)# .*", "", line.removeprefix("$ "))
        try:
            words = shlex.split(command)
        except ValueError:  # A quote is still open.
            continue
        if words:
            yield " ".join(command.split()).removesuffix(" &&")
        command = ""
