"""Runs those of moto's DynamoDB tests that its authors have verified on AWS, against AWS_ENDPOINT_URL.

The working folder is moto's unpacked source package. Arguments go to pytest. This module is also a plugin of that run.
"""

import os
import sys
import tomllib
from pathlib import Path
from typing import Any
from urllib.parse import urlsplit

import pytest
from botocore.awsrequest import AWSResponse
from botocore.handlers import BUILTIN_HANDLERS

ENDPOINT = os.environ["AWS_ENDPOINT_URL"]
ACCOUNT = "000000000000"
TESTS = Path("tests/test_dynamodb")
EXPECTED = tomllib.loads(Path(__file__).with_suffix(".toml").read_text())


def refuse_other_hosts(event: str, arguments: tuple[Any, ...]) -> None:
    """These tests can run on AWS. Whatever they or their libraries do, they reach only the node."""
    node = urlsplit(ENDPOINT)
    if event in ("socket.getaddrinfo", "socket.connect"):
        address = arguments[1] if event == "socket.connect" else arguments
        if address[:2] != (node.hostname, node.port):
            raise RuntimeError(f"the tests may connect only to {ENDPOINT}, not to {address[:2]}")


def caller_identity(**_: object) -> tuple[AWSResponse, dict[str, str]]:
    """Some tests ask STS for their account, which Torc does not serve."""
    return AWSResponse(ENDPOINT, 200, {}, None), {"Account": ACCOUNT, "Arn": f"arn:aws:iam::{ACCOUNT}:root"}


def pytest_collection_modifyitems(items: list[pytest.Item]) -> None:
    """A test that passes though it is listed under `always` fails the run, and so does an entry that names no test."""
    for when, entries in EXPECTED.items():
        for start, reason in entries.items():
            named = [item for item in items if item.nodeid.startswith(f"{TESTS}/{start}")]
            if not named:
                raise pytest.UsageError(f"moto_suite.toml lists {start}, which is no test")
            for item in named:
                item.add_marker(pytest.mark.xfail(reason=reason, strict=when == "always"))


if __name__ == "__main__":
    sys.addaudithook(refuse_other_hosts)
    BUILTIN_HANDLERS.append(("before-call.sts.GetCallerIdentity", caller_identity))
    os.environ.update(TEST_SERVER_MODE="true", TEST_SERVER_MODE_ENDPOINT=ENDPOINT, MOTO_CALL_RESET_API="false")
    files = [str(file) for file in sorted(TESTS.rglob("test_*.py")) if "mark.aws_verified" in file.read_text()]
    options = ["-q", "-rfEs", "--tb=short", "-m", "aws_verified", "-p", "no:cacheprovider"]
    sys.exit(pytest.main([*options, *files, *sys.argv[1:]], plugins=[sys.modules[__name__]]))
