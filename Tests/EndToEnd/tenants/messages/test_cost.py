"""A node's CPU time for a message of 50 KB, from its arrival to its delivery."""

import base64
import contextlib
import http.client
import json
import quopri
import random
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor
from typing import Any

import pytest

from kit.messages import DOMAIN, SENDER
from kit.rig import Rig
from kit.smtp_client import Client
from kit.system import PATIENCE_SECONDS, Failure

CLIENTS, EACH, ROUNDS = 4, 100, 3
TO = f"reader@{DOMAIN}"
FILE = random.Random(1).randbytes(36_500)
HTML = '<tr><td class="item">Grüße from the shop, and thank you for your order.</td></tr>\n' * 520


def whole(kind: str, encoding: str, body: bytes) -> bytes:
    return (f"From: {SENDER}\nTo: {TO}\nSubject: Hello\nMIME-Version: 1.0\nContent-Type: {kind}\n"
            f"Content-Transfer-Encoding: {encoding}\n\n".encode() + body).replace(b"\n", b"\r\n")


@pytest.mark.measurement
def test_cost(rig: Rig) -> None:
    rig.start()
    rig.claimed.add(TO)
    file = {"filename": "a.pdf", "content": base64.b64encode(FILE).decode()}
    compare(rig, "HTML", {"html": HTML},
            whole("text/html", "quoted-printable", quopri.encodestring(HTML.encode())))
    compare(rig, "a file", {"attachments": [file]},
            whole("application/pdf", "base64", base64.encodebytes(FILE)))


def compare(rig: Rig, title: str, members: dict[str, Any], content: bytes) -> None:
    def by_smtp() -> None:
        with Client(rig.relay.port) as client:
            for _ in range(EACH):
                client.submit(content, TO).must_be(250)

    def by_http(path: str, body: Any, count: int) -> Callable[[], None]:
        def send() -> None:
            text = json.dumps(body)
            with contextlib.closing(
                    http.client.HTTPConnection(rig.relay.admin, timeout=PATIENCE_SECONDS)) as kept:
                for _ in range(count):
                    kept.request("POST", path, text, {"Content-Type": "application/json"})
                    answer = kept.getresponse()
                    said = answer.read()
                    if answer.status != 202:
                        raise Failure(said.decode())
        return send

    def cpu_when_idle() -> float:
        rig.wait_until_empty()
        rig.host.arrivals.clear()
        return rig.relay.cpu_seconds()

    one = {"from": SENDER, "to": TO, "subject": "Hello", **members}
    ways = {"SMTP": by_smtp, "JSON": by_http("/v1/messages", one, EACH),
            "batch": by_http("/v1/messages/batch", [one] * EACH, 1)}
    spent = dict.fromkeys(ways, 0)
    for _ in range(ROUNDS):
        for name, way in ways.items():
            before = cpu_when_idle()
            with ThreadPoolExecutor(CLIENTS) as pool:
                for work in [pool.submit(way) for _ in range(CLIENTS)]:
                    work.result()
            spent[name] += cpu_when_idle() - before
    for name, used in spent.items():
        rig.figures.append(f"{title}, {name}: {used * 1000 / (CLIENTS * EACH * ROUNDS):.2f}"
                           f" ms, {used / spent['SMTP']:.2f} times")
    rig.check(f"{title} as JSON to cost at most twice as much", spent["JSON"] <= 2 * spent["SMTP"])
    rig.check(f"{title} in a batch to cost less than alone", spent["batch"] < spent["JSON"])
