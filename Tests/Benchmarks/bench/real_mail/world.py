"""world - what real-mail sends, and to whom: bodies, domains, certificates and the DNS."""

import base64
import contextlib
import hashlib
import heapq
import json
import random
import select
import socket
import struct
import subprocess
import threading
import time
from collections.abc import Callable, Iterator
from pathlib import Path

from author import letters, zipf
from kit.system import run

DOMAINS, PROVIDERS, BODIES = 1000, 200, 100
# This domain gets mail only in one scene. Its host is so far away that connections set the rate.
FAR_DOMAIN, FAR_HOST, FAR_ADDRESS = DOMAINS, "mx.far.example", f"127.250.{PROVIDERS}.1"
RELAY_NAME, SENDER_DOMAIN, SELECTOR = "relay.shop.example", "shop.example", "s1"
DNS_ADDRESS = "127.0.0.53"
# Seconds that the resolver takes for a question that is not in its cache.
DNS_MISS = 0.03


def openssl(*words: object, given: bytes = b"") -> bytes:
    return subprocess.run(["openssl", *map(str, words)], input=given, capture_output=True,
                          check=True).stdout


# Bodies


def write_bodies(folder: Path) -> float:
    """Writes N.eml, and N.json unless there is an attachment. Returns the mean size."""
    folder.mkdir()
    total = 0
    for number, letter in enumerate(letters()):
        total += (folder / f"{number}.eml").write_bytes(letter.content)
        if letter.members:
            (folder / f"{number}.json").write_text(json.dumps(letter.members))
    return total / BODIES


def messages() -> Iterator[tuple[int, int, int]]:
    """Body, domain and refusal. Each hundred has every body once, and three deferrals."""
    chance, weights = random.Random(2), zipf(DOMAINS)
    while True:
        refusals = chance.sample([0] * (BODIES - 3) + [1, 1, 2], BODIES)
        domains = chance.choices(range(DOMAINS), cum_weights=weights, k=BODIES)
        yield from zip(chance.sample(range(BODIES), BODIES), domains, refusals, strict=True)


# Domains and hosts


def providers() -> list[int]:
    """The provider of each domain. The two largest also host 35 % of the small domains."""
    chance = random.Random(3)
    shares = [20, 15] + [0] * 8 + [65 / (PROVIDERS - 10)] * (PROVIDERS - 10)
    return list(range(10)) + chance.choices(range(PROVIDERS), shares, k=DOMAINS - 10)


def hosts(provider: int) -> dict[str, str]:
    """Names and addresses, best first. An address holds the delay; the largest are near."""
    delay = (20, 30)[provider] if provider < 2 else random.Random(provider).randint(20, 80)
    return {f"mx{n}.p{provider}.example": f"127.{delay}.{provider}.{n}"
            for n in ((1, 2) if provider < PROVIDERS // 2 else (1,))}


def write_keys(folder: Path, program: str | None) -> None:
    """RSA 2048: a certificate with its intermediate, as public servers show, and the DKIM key.

    `program` makes the DKIM key, if it is given.
    """
    issuer: list[object] = []
    for name in ("root", "issuer", "server"):
        authority = ["-addext", "basicConstraints=CA:TRUE"]
        kind = ["-addext", f"subjectAltName=DNS:{RELAY_NAME},DNS:mx.example,IP:192.0.2.1",
                "-addext", "basicConstraints=CA:FALSE"] if name == "server" else authority
        openssl("req", "-x509", "-config", "/dev/null",
                "-newkey", "rsa:2048", "-noenc", "-subj", f"/CN={name}", *issuer,
                *kind, "-keyout", folder / f"{name}.key", "-out", folder / f"{name}.pem")
        issuer = ["-CA", folder / f"{name}.pem", "-CAkey", folder / f"{name}.key"]
    (folder / "chain.pem").write_text(
        (folder / "server.pem").read_text() + (folder / "issuer.pem").read_text())
    if program:
        run(folder, program, "dkim", "new", SENDER_DOMAIN, "--selector", SELECTOR, "--keys", "dkim")
    else:
        dkim_key(folder).parent.mkdir(parents=True)
        openssl("genrsa", "-out", dkim_key(folder), 2048)


def dkim_key(folder: Path) -> Path:
    return folder / "dkim" / SENDER_DOMAIN / f"{SELECTOR}.pem"


# The DNS

A, NS, SOA, MX, TXT, DS, RRSIG, NSEC, DNSKEY, NSEC3 = 1, 2, 6, 15, 16, 43, 46, 47, 48, 50
TTL = 300


def wire(name: str) -> bytes:
    return b"".join(bytes([len(part)]) + part.encode() for part in name.split(".") if part) + b"\0"


def record(name: str, kind: int, data: bytes) -> bytes:
    return wire(name) + struct.pack(">HHIH", kind, 1, TTL, len(data)) + data


class Resolver:
    """A caching resolver, as the relay sees it. As with .com, the root and `example` are signed,
    and the domains are not. No domain has MTA-STS or an IPv6 address."""

    def __init__(self, folder: Path) -> None:
        self.key = folder / "root.key"
        modulus = openssl("rsa", "-in", self.key, "-noout", "-modulus").decode().split("=")[1]
        public = b"\x01\x01\x03\x08" + b"\x03\x01\x00\x01" + bytes.fromhex(modulus.strip())
        total = sum(byte << (0 if n & 1 else 8) for n, byte in enumerate(public))
        self.tag = (total + (total >> 16)) & 0xFFFF
        (folder / "anchor").write_text(
            f". IN DNSKEY 257 3 8 {base64.b64encode(public[4:]).decode()}\n")
        self.soa = wire("ns.example") + wire("dns.example") + struct.pack(">5I", 1, *[TTL] * 4)
        digest = hashlib.sha256(wire("example") + public).digest()
        self.answers = {
            (name, kind): self.signed(name, kind, data, zone) for name, kind, data, zone in (
                ("", DNSKEY, public, ""), ("", SOA, self.soa, ""),
                ("", NS, wire("ns.example"), ""),
                ("example", DS, struct.pack(">HBB", self.tag, 8, 2) + digest, ""),
                ("example", DNSKEY, public, "example"), ("example", SOA, self.soa, "example"))}
        self.not_at_root = self.answers["", SOA] + self.signed(
            "", NSEC, wire("example") + b"\0\7\x22\0\0\0\0\x03\x80", "")
        # One opt-out record (RFC 5155 §6) proves that no domain is signed.
        apex = hashlib.sha1(wire("example")).digest()
        self.no_ds = self.answers["example", SOA] + self.signed(
            base64.b32hexencode(apex).decode().lower() + ".example", NSEC3,
            b"\1\1\0\0\0\x14" + apex + b"\0\7\x22\0\0\0\0\x02\x90", "example")
        for domain, provider in enumerate(providers()):
            self.add(f"d{domain}.example", MX, *(
                struct.pack(">H", 10 * n) + wire(host)
                for n, host in enumerate(hosts(provider), 1)))
        for provider in range(PROVIDERS):
            for host, address in hosts(provider).items():
                self.add(host, A, socket.inet_aton(address))
        self.add(f"d{FAR_DOMAIN}.example", MX, struct.pack(">H", 10) + wire(FAR_HOST))
        self.add(FAR_HOST, A, socket.inet_aton(FAR_ADDRESS))
        text = b"v=DKIM1; k=rsa; p=" + base64.b64encode(
            openssl("rsa", "-in", dkim_key(folder), "-pubout", "-outform", "DER"))
        self.add(f"{SELECTOR}._domainkey.{SENDER_DOMAIN}", TXT,
                 b"".join(bytes([len(part)]) + part for part in (text[:255], text[255:])))
        self.names = {name for name, _ in self.answers}

    def add(self, name: str, kind: int, *data: bytes) -> None:
        self.answers[name, kind] = [record(name, kind, one) for one in data]

    def signed(self, name: str, kind: int, data: bytes, zone: str) -> list[bytes]:
        labels, now = len(name.split(".")) if name else 0, int(time.time())
        head = struct.pack(">HBBIIIH", kind, 8, labels, TTL, now + 86400, now - 3600, self.tag)
        head += wire(zone)
        plain = record(name, kind, data)
        signature = openssl("dgst", "-sha256", "-sign", self.key, given=head + plain)
        return [plain, record(name, RRSIG, head + signature)]

    def answer(self, query: bytes) -> tuple[tuple[str, int], bytes]:
        labels, at = [], 12
        while query[at]:
            labels.append(query[at + 1:at + 1 + query[at]].decode().lower())
            at += query[at] + 1
        name, kind = ".".join(labels), int.from_bytes(query[at + 1:at + 3], "big")
        found, proof, code = self.answers.get((name, kind), []), [], 0
        if not found and not name:
            proof = self.not_at_root
        elif not found and kind == DS:
            proof = self.no_ds
        elif not found:
            proof = [record(".".join(labels[-2:]), SOA, self.soa)]
            code = 0 if name in self.names else 3
        options = [b"\0\0\x29\x04\xd0\0\0\x80\0\0\0"] if query[11] else []
        head = struct.pack(">5H", 0x8180 | code, 1, len(found), len(proof), len(options))
        return (name, kind), query[:2] + head + query[12:at + 5] + b"".join(found + proof + options)

    def serve_tcp(self, listener: socket.socket) -> None:
        """Posthouse validates DNSSEC only with a resolver that also answers over TCP."""
        def converse(connection: socket.socket) -> None:
            with connection, connection.makefile("rb") as stream, contextlib.suppress(OSError):
                while query := stream.read(int.from_bytes(stream.read(2), "big")):
                    reply = self.answer(query)[1]
                    connection.sendall(len(reply).to_bytes(2, "big") + reply)

        while True:
            threading.Thread(target=converse, args=(listener.accept()[0],), daemon=True).start()

    def serve(self, door: socket.socket, listener: socket.socket,
              count: Callable[[], None]) -> None:
        threading.Thread(target=self.serve_tcp, args=(listener,), daemon=True).start()
        known: dict[tuple[str, int], float] = {}
        due: list[tuple[float, bytes, tuple[str, int]]] = []
        while True:
            pause = max(0, due[0][0] - time.monotonic()) if due else None
            if select.select([door], [], [], pause)[0]:
                query, client = door.recvfrom(2048)
                count()
                question, reply = self.answer(query)
                when = known.setdefault(question, time.monotonic() + DNS_MISS)
                heapq.heappush(due, (when, reply, client))
            while due and due[0][0] <= time.monotonic():
                door.sendto(*heapq.heappop(due)[1:])
