"""The kubelet's port, for `exec` by WebSocket (RFC 6455) in the subprotocol `v4.channel.k8s.io`."""

import base64
import hashlib
import json
import ssl
import struct
import threading
from collections.abc import Callable
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from urllib.parse import parse_qs, urlsplit

from containers import Container
from harness import HERE
from network import GATEWAY

PORT = 10250
PROTOCOL = "v4.channel.k8s.io"
HANDSHAKE_SALT = "258EAFA5-E914-47DA-95CA-C5AB0DC85B11"
BINARY, CLOSE = 0x82, 0x88
STDOUT, STDERR, STATUS = b"\1", b"\2", b"\3"


def serve(container_of: Callable[[str], Container]) -> None:
    class Handler(BaseHTTPRequestHandler):
        protocol_version = "HTTP/1.1"

        def do_GET(self) -> None:
            target = urlsplit(self.path)
            _, verb, _namespace, pod, container = target.path.split("/")
            if (verb, container, self.headers["Sec-WebSocket-Protocol"]) != ("exec", "torc", PROTOCOL):
                return self.send_error(400)
            proof = hashlib.sha1((self.headers["Sec-WebSocket-Key"] + HANDSHAKE_SALT).encode()).digest()
            self.send_response(101)
            self.send_header("Connection", "Upgrade")
            self.send_header("Upgrade", "websocket")
            self.send_header("Sec-WebSocket-Accept", base64.b64encode(proof).decode())
            self.send_header("Sec-WebSocket-Protocol", PROTOCOL)
            self.end_headers()
            self.send_frame(BINARY, STDOUT)
            ended = container_of(pod).attempt(*parse_qs(target.query)["command"])
            self.send_frame(BINARY, STDOUT + ended.stdout.encode())
            self.send_frame(BINARY, STDERR + ended.stderr.encode())
            status = {"status": "Failure" if ended.returncode else "Success"}
            self.send_frame(BINARY, STATUS + json.dumps(status).encode())
            self.send_frame(CLOSE, struct.pack(">H", 1000))
            self.close_connection = True

        def send_frame(self, kind: int, payload: bytes) -> None:
            length = bytes([len(payload)]) if len(payload) < 126 else struct.pack(">BH", 126, len(payload))
            self.wfile.write(bytes([kind]) + length + payload)

        def log_message(self, *_: object) -> None:
            pass

    # The API server accepts any certificate of a kubelet, so its own will do.
    tls = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    tls.load_cert_chain(HERE / "certificates/apiserver.crt", HERE / "certificates/apiserver.key")
    server = ThreadingHTTPServer((GATEWAY, PORT), Handler)
    server.socket = tls.wrap_socket(server.socket, server_side=True)
    threading.Thread(target=server.serve_forever, daemon=True).start()
