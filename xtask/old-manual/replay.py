"""Runs the command lines of a release's manual with that release and with a new program, and compares them.

    replay.py SOURCE OLD NEW OUTPUT [SCENARIO…]

Each scenario is one shell script. It runs in a scratch folder, with a network and process ids of its own: the manual's
ports are free there, no other host can be reached, and no process outlives the script. `plan.toml` has the rules.
"""

import os
import re
import shutil
import subprocess
import sys
import tempfile
import tomllib
from collections import Counter, defaultdict
from dataclasses import dataclass
from pathlib import Path

from comparison import missing
from manual import Line, lines_of

HERE = Path(__file__).resolve().parent
PLAN = tomllib.loads((HERE / "plan.toml").read_text())
ISOLATED = ["unshare", "--map-root-user", "--net", "--pid", "--fork", "--mount-proc", "--kill-child"]
SCENARIO_SECONDS_MAX = 900
WRONG_USAGE = 2


@dataclass
class Result:
    code: int
    output: str
    errors: str


def rules(table: str, line: Line) -> list[str]:
    """The values of a table of the plan whose keys match the line."""
    return [value for pattern, value in PLAN[table].items() if re.search(pattern, line.text)]


def scenario_of(line: Line) -> str:
    return line.page if line.is_in_block else rules("in_text", line)[0]


def rewritten(line: Line) -> str:
    command = line.text
    for pattern, replacement in PLAN["rewrite"].items():
        command = re.sub(pattern, replacement, command)
    return command


def script_of(scenario: str, lines: list[Line]) -> str:
    script = ['source "$HELPERS"', f"{PLAN['start'].get(scenario, 'cluster')} || exit"]
    for number, line in enumerate(lines):
        script += [f"{command} || exit" for command in rules("before", line)]
        files = f'"$RESULTS/{number}"'
        script += [f"{{ {rewritten(line)}", f"}} > {files}.out 2> {files}.err; echo $? > {files}.code"]
    return "\n".join(script) + "\n"


def replay(scenario: str, lines: list[Line], program: Path, results: Path) -> list[Result]:
    shutil.rmtree(results, ignore_errors=True)
    results.mkdir(parents=True)
    (results / "torc").symlink_to(program)
    (results / "script").write_text(script_of(scenario, lines))
    with tempfile.TemporaryDirectory() as scratch, (results / "log").open("w") as log:
        environment = {
            "PATH": f"{results}:{os.environ['PATH']}:/usr/sbin",
            "HOME": scratch,
            "TMPDIR": scratch,
            "HELPERS": str(HERE / "helpers.sh"),
            "RESULTS": str(results),
        }
        subprocess.run(
            [*ISOLATED, "bash", str(results / "script")],
            cwd=scratch,
            env=environment,
            stdin=subprocess.DEVNULL,
            stdout=log,
            stderr=log,
            timeout=SCENARIO_SECONDS_MAX,
            check=True,
        )

    def read(name: str) -> str:
        text = (results / name).read_text(errors="backslashreplace")
        return text.replace(scratch, "SCRATCH").replace(str(program.resolve()), "PROGRAM")

    return [Result(int(read(f"{at}.code")), read(f"{at}.out"), read(f"{at}.err")) for at in range(len(lines))]


def masked(line: Line, output: str) -> str:
    for pattern in rules("mask", line):
        output = re.sub(pattern, lambda found: "" if found[0].endswith("\n") else "#", output, flags=re.MULTILINE)
    return output


def problem_of(line: Line, old: Result, new: Result) -> str | None:
    # Two programs that fail alike for want of a file or a bucket prove nothing.
    if old.code != 0 and not rules("fails", line):
        return f"the old release exits with {old.code}, so the plan must prepare for this line: {old.errors}"
    if old.code != new.code:
        return f"the exit code was {old.code}, and is {new.code}: {new.errors}"
    lacking = missing(masked(line, old.output), masked(line, new.output))
    if lacking and not rules("exit_code_only", line):
        return f"the output lacks {lacking}"
    return None


def main() -> None:
    source, old_program, new_program, output = (Path(word).resolve() for word in sys.argv[1:5])
    scenarios: dict[str, list[Line]] = defaultdict(list)
    counts: Counter[str] = Counter()
    for line in lines_of(source):
        if reasons := rules("skip", line):
            print(f"not replayed: {line.text}: {reasons[0]}")
            counts["not replayed"] += 1
        elif re.search(PLAN["programs"], line.text):
            scenarios[scenario_of(line)].append(line)
        else:
            sys.exit(f"{line.page}: plan.toml has `{line.text}` neither in `programs` nor in `skip`")
    for scenario in sys.argv[5:] or list(scenarios):
        lines = scenarios.get(scenario) or sys.exit(f"the scenarios are {', '.join(scenarios)}")
        print(f"{scenario}: {len(lines)} lines")
        try:
            olds = replay(scenario, lines, old_program, output / scenario / "old")
            news = replay(scenario, lines, new_program, output / scenario / "new")
        except subprocess.SubprocessError as error:
            print(f"FAILED: {error} Its log is beside the script.")
            counts["failed"] += len(lines)
            continue
        for number, (line, old, new) in enumerate(zip(lines, olds, news, strict=True)):
            if not line.is_in_block and old.code == WRONG_USAGE:
                print(f"not compared: {line.text}: it only names a command, and lacks its arguments")
                counts["only name a command"] += 1
            elif problem := problem_of(line, old, new):
                print(f"FAILED: {line.text}: {problem.strip()} ({output / scenario}/*/{number}.out)")
                counts["failed"] += 1
            else:
                counts["agree in the exit code" if rules("exit_code_only", line) else "agree"] += 1
    print("lines: " + ", ".join(f"{count} {what}" for what, count in sorted(counts.items())))
    sys.exit(counts["failed"] > 0 or counts["agree"] == 0)


if __name__ == "__main__":
    main()
