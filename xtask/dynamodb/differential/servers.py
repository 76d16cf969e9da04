"""The three servers. Torc is at AWS_ENDPOINT_URL, dynalite is a child process, and moto runs in this one."""

import http.client
import json
import logging
import os
import subprocess
from dataclasses import dataclass
from urllib.parse import urlsplit

from moto.server import create_backend_app

from values import Json

HEADERS = {
    "Content-Type": "application/x-amz-json-1.0",
    "X-Amz-Date": "20260101T000000Z",
    "Authorization": "AWS4-HMAC-SHA256 Credential=test/20260101/us-east-1/dynamodb/aws4_request, "
    "SignedHeaders=host, Signature=0",
}
DYNALITE = """
const server = require("dynalite")({ createTableMs: 0, deleteTableMs: 0, updateTableMs: 0 });
server.keepAliveTimeout = 0;
server.listen(0, "127.0.0.1", () => console.log(server.address().port));
"""
PATIENCE_S = 60


@dataclass
class Answer:
    status: int
    body: Json

    @property
    def error(self) -> str | None:
        return None if self.status == 200 else self.body.get("__type", f"status {self.status}").split("#")[-1]


class Server:
    name: str
    account = "000000000000"

    def post(self, headers: dict[str, str], body: bytes) -> tuple[int, bytes]:
        raise NotImplementedError

    def ask(self, operation: str, request: Json) -> Answer:
        """Requests and answers have Torc's account in their ARNs."""
        ours, its = f":{Server.account}:".encode(), f":{self.account}:".encode()
        headers = HEADERS | {"X-Amz-Target": f"DynamoDB_20120810.{operation}"}
        status, body = self.post(headers, json.dumps(request).encode().replace(ours, its))
        return Answer(status, json.loads(body.replace(its, ours)) if body.startswith(b"{") else {})


class Torc(Server):
    name = "Torc"

    def __init__(self) -> None:
        self.connection = http.client.HTTPConnection(
            urlsplit(os.environ["AWS_ENDPOINT_URL"]).netloc, timeout=PATIENCE_S
        )

    def post(self, headers: dict[str, str], body: bytes) -> tuple[int, bytes]:
        return exchange(self.connection, headers, body)


class PeerCrashed(Exception):
    """dynalite has ended on a request, and lost its tables."""


class Dynalite(Server):
    name = "dynalite"

    def __init__(self) -> None:
        self.start()

    def start(self) -> None:
        self.process = subprocess.Popen(["node", "-e", DYNALITE], stdout=subprocess.PIPE, stderr=subprocess.DEVNULL)
        port = int(self.process.stdout.readline())
        self.connection = http.client.HTTPConnection("127.0.0.1", port, timeout=PATIENCE_S)

    def stop(self) -> None:
        self.process.kill()
        self.process.wait()

    def post(self, headers: dict[str, str], body: bytes) -> tuple[int, bytes]:
        try:
            return exchange(self.connection, headers, body)
        except OSError as error:
            self.stop()
            self.start()
            raise PeerCrashed from error


class Moto(Server):
    name = "moto"
    account = "123456789012"

    def __init__(self) -> None:
        # It answers many invalid requests with status 500, and would log a stack trace for each.
        logging.disable()
        self.client = create_backend_app("dynamodb").test_client()
        self.client.application.debug = False

    def post(self, headers: dict[str, str], body: bytes) -> tuple[int, bytes]:
        answer = self.client.post("/", headers=headers, data=body)
        return answer.status_code, answer.data


def exchange(connection: http.client.HTTPConnection, headers: dict[str, str], body: bytes) -> tuple[int, bytes]:
    connection.request("POST", "/", body, headers)
    answer = connection.getresponse()
    return answer.status, answer.read()
