"""Whatever one account and a stranger do within their limits, another account is not harmed."""

import base64
import contextlib
import itertools
import json
import os
import random
import subprocess
from collections.abc import Callable

import pytest

from kit.application import Application
from kit.smtp_client import Client
from kit.system import PATIENCE_SECONDS, wait_for
from tenants.api import amazon
from tenants.isolation.endpoints import Endpoints
from tenants.isolation.isolation_rig import WORKING, IsolationRig

STREAMS = ("transactional", "bulk")


class Neighbour:
    """Each action may be refused. Only its effect on the victim matters."""

    def __init__(self, rig: IsolationRig, seed: int, port: int) -> None:
        self.rig, self.dice, self.port = rig, random.Random(seed), port
        self.app = rig.large_customer("shop")
        self.tests = Application(rig.relay, "shop", "send", "--test")
        self.endpoints = Endpoints(rig, self.app, self.dice)

    def noise(self) -> str:
        size = self.dice.choice([100, 30_000, 1_000_000])
        return base64.encodebytes(self.dice.randbytes(size)).decode()

    def content(self) -> bytes:
        text = f"From: app@shop.test\nSubject: Noise\n\n{self.noise()}"
        return text.replace("\n", "\r\n").encode()

    def send_list(self) -> None:
        self.rig.post(self.app, self.dice.choice([50, 900]), stream=self.dice.choice(STREAMS))

    def send_large(self) -> None:
        domain = self.dice.choice([WORKING, "far.test"])
        self.rig.post(self.app, 1, domain, text=self.noise(), stream=self.dice.choice(STREAMS))

    def send_batch(self) -> None:
        app = self.dice.choice([self.app, self.tests])
        batch = [self.rig.mail(app, stream=self.dice.choice(STREAMS)) for _ in range(150)]
        app.request("/v1/messages/batch", {"messages": batch},
                    {"Idempotency-Key": str(next(self.rig.numbers))})

    def send_by_smtp(self) -> None:
        with Client(self.port) as client:
            client.sign_in(self.app.id, self.app.secret)
            if client.envelope([self.rig.recipient()], "app@shop.test").code == 250:
                client.content(self.content())

    def send_by_sendmail(self) -> None:
        folder = self.rig.relay.settings["relay"]["drop_folder"]
        subprocess.run(
            [self.rig.program, "sendmail", "-n", "-f", "cron@shop.test", self.rig.recipient()],
            input=self.content(), check=True, timeout=PATIENCE_SECONDS,
            env=os.environ | {"POSTHOUSE_DROP_FOLDER": folder})

    def send_by_ses(self) -> None:
        mail = {"FromEmailAddress": "app@shop.test",
                "Destination": {"ToAddresses": [self.rig.recipient() for _ in range(50)]},
                "Content": {"Raw": {"Data": base64.b64encode(self.content()).decode()}}}
        amazon.call(self.app, "POST", "/v2/email/outbound-emails", json.dumps(mail))

    def send_test_mail(self) -> None:
        self.rig.post(self.tests, 50, text=self.noise())

    def call_endpoint(self) -> None:
        self.endpoints.call(self.dice.choice(sorted(self.endpoints.operations)))

    def call_ses(self) -> None:
        _, *request = self.dice.choice(self.ses_requests())
        amazon.call(self.app, *request)

    @staticmethod
    def ses_requests() -> list[tuple[str, str, str, str]]:
        """The requests send from the shop's domain, but delete and add a spare domain."""
        return [spare if "Identity" in own[0] else own
                for own, spare in zip(amazon.requests("shop"), amazon.requests("spare"),
                                      strict=True)]

    def walk(self) -> dict[str, int]:
        """Calls every operation once, in a random order, and returns the statuses."""
        names = sorted(self.endpoints.operations)
        self.dice.shuffle(names)
        statuses = {name: self.endpoints.call(name).status for name in names}
        for name, *request in self.ses_requests():
            statuses[f"SES {name}"] = amazon.call(self.app, *request).status
        return statuses

    def send_as_stranger(self) -> None:
        source = f"127.{self.dice.randint(1, 3)}.0.{self.dice.randint(1, 250)}"
        self.rig.incoming(source, self.content(), self.dice.choice([1, 100]))

    def keep_content(self) -> None:
        self.rig.post(self.dice.choice([self.app, self.tests]), 1, WORKING, text=self.noise())

    def suppress(self) -> None:
        addresses = [self.rig.recipient("gone.test") for _ in range(self.dice.choice([1, 900]))]
        self.app.request("/v1/suppressions/add", {"addresses": addresses})


# These operations rightly find nothing to work on.
IDLE = {"skipWebhookEvent", "SES v2GetSuppressedDestination", "SES v2DeleteSuppressedDestination",
        "SES v2GetEmailIdentity", "SES v2DeleteEmailIdentity"}

ACTIONS: list[Callable[[Neighbour], None]] = [
    Neighbour.keep_content,
    Neighbour.send_by_sendmail, Neighbour.send_by_ses, Neighbour.send_test_mail,
    Neighbour.call_endpoint, Neighbour.call_ses,
    Neighbour.send_list, Neighbour.send_large, Neighbour.send_batch, Neighbour.send_by_smtp,
    Neighbour.send_as_stranger, Neighbour.suppress]


@pytest.mark.parametrize(("seed", "rounds"), [
    (1, 4), *(pytest.param(seed, 100, marks=pytest.mark.long) for seed in (2, 3, 4))])
def test_the_victim_is_not_harmed(rig: IsolationRig, seed: int, rounds: int) -> None:
    node = rig.relay
    # The budget is 17 MiB. In the least budget, a minute's statistics could take the victim's room.
    node.settings["node"]["memory"] = "104MiB"
    node.settings["history"] = {"keep_content": "7d"}
    drop = rig.folder / "drop"
    drop.mkdir()
    node.settings["relay"]["drop_folder"] = str(drop)
    rig.shrink_disk(node, 384)
    port = node.add_submission()
    rig.start()
    bank, neighbour = rig.customer("bank"), Neighbour(rig, seed, port)
    invoices = [rig.post(bank, 1, WORKING).id for _ in range(3)]
    entry = bank.request("/v1/suppressions/add", {"addresses": ["reader@gone.test"]})
    rig.check("the suppression entry", entry.status < 300, entry.text)
    rig.wait_until_empty()
    for invoice in invoices:
        node.wait_for_event(id=invoice, event="delivered")
        rig.equal("content at first", node.request(f"/v1/messages/{invoice}/content").status, 200)
    # If the bank kept all codes of a long run, its own content would outgrow the whole reserve.
    # So the bank sends about 50 codes, and a victim that keeps no content sends the others.
    clinic = rig.customer("clinic")
    node.command("account", "update", "clinic", "--keep-content", "none")
    senders = itertools.cycle([bank] + [clinic] * (rounds // 4 - 1))
    for victim in [bank, clinic] * 12:
        rig.equal("the victim's deferred mail", rig.post(victim).status, 202)

    def send_code(after: str) -> None:
        code = rig.post(next(senders), 1, WORKING, stream="transactional")
        rig.check(f"the victim's code after {after}", code.status == 202, code.text)
        codes.extend([code.id] if code.status == 202 else [])

    def play(count: int) -> None:
        """Each round has every action once."""
        for _ in range(count):
            for action in neighbour.dice.sample(ACTIONS, len(ACTIONS)):
                # A node may refuse a large request by closing the connection.
                with contextlib.suppress(ConnectionError):
                    action(neighbour)
                send_code(action.__name__)

    codes: list[str] = []
    statuses = neighbour.walk()
    rig.equal("the operations of SES", {name for name, *_ in neighbour.ses_requests()},
              amazon.served())
    failed = {name: code for name, code in statuses.items() if code >= 300 and name not in IDLE}
    rig.equal("operations that have failed on an empty node", failed, {})
    play(rounds // 2)
    # The run proves nothing unless something has run short.
    wait_for("a shortage", lambda: rig.post(neighbour.app, 900).status != 202, 0.01)
    send_code("the shortage")
    play(rounds // 2)
    neighbour.walk()
    send_code("every operation")
    for code in codes[-5:]:
        node.wait_for_event(id=code, event="delivered")
    for invoice in invoices:
        rig.equal("kept content", node.request(f"/v1/messages/{invoice}/content").status, 200)
    rig.equal("the victim's entries", bank.get("/v1/suppressions")["total"], 1)
