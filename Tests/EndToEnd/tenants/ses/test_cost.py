"""A node's CPU time for a message of 50 KB, from its arrival to its delivery."""

import base64
import contextlib
import http.client
import json
import random
import uuid
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor
from urllib.parse import urlencode

import pytest

from kit.certificates import Certificate
from kit.smtp_client import Client
from kit.system import PATIENCE_SECONDS, Failure, write_secret
from tenants.ses.ses_rig import APP, SESRig, signed, simple

CLIENTS, EACH, ROUNDS = 4, 100, 3
TO = "reader@far.test"
FILE = random.Random(1).randbytes(36_500)
MESSAGE = (f"From: {APP}\nTo: {TO}\nSubject: Hello\nMIME-Version: 1.0\n"
           "Content-Type: application/pdf\nContent-Transfer-Encoding: base64\n\n".encode()
           + base64.encodebytes(FILE)).replace(b"\n", b"\r\n")


@pytest.mark.measurement
def test_cost(rig: SESRig) -> None:
    pem = write_secret(rig.folder / "smtp.pem", Certificate("relay.test").pem())
    port = rig.relay.add_listener(mode="submission", tls="starttls", certificate=pem, key=pem)
    rig.open_shop()
    rig.claimed.add(TO)
    address = rig.relay.api

    def by_smtp() -> None:
        with Client(port) as client:
            client.sign_in(rig.sender["id"], rig.sender["secret"])
            for _ in range(EACH):
                client.submit(MESSAGE, TO, sender=APP).must_be(250)

    def by_ses(path: str, text: str) -> Callable[[], None]:
        def send() -> None:
            fields = signed(rig.sender, address, "POST", path, text.encode())
            with contextlib.closing(
                    http.client.HTTPConnection(address, timeout=PATIENCE_SECONDS)) as kept:
                for _ in range(EACH):
                    kept.request("POST", path, text,
                                 fields | {"amz-sdk-invocation-id": str(uuid.uuid4())})
                    if b"MessageId" not in (answer := kept.getresponse().read()):
                        raise Failure(answer.decode())
        return send

    def cpu_when_idle() -> float:
        rig.wait_until_empty()
        return rig.relay.cpu_seconds()

    data, parts, v2 = base64.b64encode(MESSAGE).decode(), simple(TO), "/v2/email/outbound-emails"
    parts["Content"]["Simple"]["Attachments"] = [
        {"FileName": "a.pdf", "RawContent": base64.b64encode(FILE).decode()}]
    ways = {"SMTP": by_smtp,
            "v1 raw": by_ses("/", urlencode({"Action": "SendRawEmail", "RawMessage.Data": data})),
            "v2 raw": by_ses(v2, json.dumps({"Content": {"Raw": {"Data": data}}})),
            "v2 simple": by_ses(v2, json.dumps(parts))}
    spent = dict.fromkeys(ways, 0)
    for _ in range(ROUNDS):
        for name, way in ways.items():
            before = cpu_when_idle()
            with ThreadPoolExecutor(CLIENTS) as pool:
                for work in [pool.submit(way) for _ in range(CLIENTS)]:
                    work.result()
            spent[name] += cpu_when_idle() - before
    for name, used in spent.items():
        ratio = used / spent["SMTP"]
        rig.figures.append(
            f"{name}: {used * 1000 / (CLIENTS * EACH * ROUNDS):.2f} ms, {ratio:.2f} times")
        rig.check(f"{name} to cost at most twice as much as SMTP", ratio <= 2, ratio)
