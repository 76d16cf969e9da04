"""A bridge with a name server, inside the check's own network namespace."""

import itertools
import socket
import struct
import threading

from harness import run

GATEWAY = "10.88.0.1"


class Network:
    def __init__(self) -> None:
        self.names: dict[str, str] = {}
        self.numbers = itertools.count(2)
        run("ip", "link", "add", "name", "containers", "type", "bridge")
        run("ip", "address", "add", f"{GATEWAY}/24", "dev", "containers")
        # Without an address of its own, a bridge changes it as containers come and go.
        run("ip", "link", "set", "containers", "address", "02:00:00:00:00:01", "up")
        self.questions = socket.socket(socket.AF_INET, socket.SOCK_DGRAM)
        self.questions.bind((GATEWAY, 53))
        threading.Thread(target=self.serve_names, daemon=True).start()

    def attach(self, pid: int) -> str:
        """Connects the namespace of a process, and gives its address. No address is used twice."""
        number = next(self.numbers)
        link, address = f"veth{number}", f"10.88.0.{number}"
        run("ip", "link", "add", "name", link, "type", "veth", "peer", "name", "eth0", "netns", str(pid))
        run("ip", "link", "set", link, "master", "containers", "up")
        inside = f"link set lo up\naddress add {address}/24 dev eth0\nlink set eth0 up\n"
        run("nsenter", f"--target={pid}", "--net", "ip", "-batch", "-", input=inside)
        return address

    def serve_names(self) -> None:
        while True:
            query, asker = self.questions.recvfrom(512)
            self.questions.sendto(self.answer(query), asker)

    def answer(self, query: bytes) -> bytes:
        """An A record, an empty answer for another type, or "no such name" (RFC 1035, section 4.1)."""
        labels, at = [], 12
        while length := query[at]:
            labels.append(query[at + 1 : at + 1 + length].decode())
            at += 1 + length
        address = self.names.get(".".join(labels))
        record = b""
        if address and query[at + 1 : at + 3] == b"\0\1":
            record = struct.pack(">HHHIH", 0xC00C, 1, 1, 0, 4) + socket.inet_aton(address)
        flags = 0x8580 if address else 0x8583
        return query[:2] + struct.pack(">5H", flags, 1, bool(record), 0, 0) + query[12 : at + 5] + record
