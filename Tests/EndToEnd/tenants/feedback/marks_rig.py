"""A rig with [feedback] and an applications' port, whose mail for far.test goes by MX."""

import re
from urllib.parse import urlsplit

import dkim

from kit.application import Application
from kit.http_client import Answer, request
from kit.next_host import Mail
from kit.node import Node, Table
from kit.rig import Rig
from kit.smtp_client import Client, Reply
from kit.system import LOOPBACK

RETURN_DOMAIN = "bounces.relay.test"
# Its mail goes by a route.
ROUTED = "routed.test"
ONE_CLICK = b"List-Unsubscribe=One-Click"
FORM = {"Content-Type": "application/x-www-form-urlencoded"}


def values(mail: Mail, name: str) -> list[str]:
    """Of the header fields with this name, unfolded."""
    pairs = (field.decode().partition(":") for field in mail.fields)
    return [" ".join(value.split()) for key, _, value in pairs if key.lower() == name.lower()]


def link(mail: Mail) -> str:
    return values(mail, "List-Unsubscribe")[0].strip("<>").replace(" ", "")


def return_domain(mail: Mail) -> str | None:
    """None unless the envelope has the token of the header."""
    local, _, domain = mail.sender.partition("@")
    tokens = [value.split()[0] for value in values(mail, "Posthouse-Token")]
    return domain if tokens[:1] == [local] and re.fullmatch("[a-z2-7]{1,64}", local) else None


class MarksRig(Rig):
    defaults = {"rounds": 8, "messages": 5000}

    def prepare(self) -> None:
        self.dns.put("far.test", "MX", "10 mx.far.test.")
        self.dns.put("mx.far.test", "A", LOOPBACK)

    def configure(self, relay: Node) -> None:
        relay.settings["route"][0]["domains"] = [ROUTED, "example.test", "*.shop.test", "shop.test"]
        relay.settings["delivery"]["port"] = self.host.port
        relay.settings["feedback"] = {"domain": RETURN_DOMAIN}
        relay.add_api()
        relay.settings["api"]["url"] = f"http://{relay.api}"

    def reader(self, domain: str = "far.test") -> str:
        return self.recipient(domain)

    def customer(self, name: str = "shop") -> Application:
        """Its DKIM key is published."""
        app = super().customer(name)
        record = app.domains[f"{name}.test"]["records"][0]
        self.dns.put(record["name"], "TXT", record["value"])
        return app

    def post(self, app: Application, *to: str, **members: object) -> Answer:
        message = {"from": f"ann@{app.account}.test", "to": to, "subject": "Hi", "text": "Hi."}
        answer = app.request("/v1/messages", message | members)
        self.check("that the message is accepted", answer.status == 202, answer.text)
        return answer

    def send(self, app: Application, to: str = "", **members: object) -> Mail:
        """A new message to one reader, as it arrives."""
        to = to or self.reader()
        self.host.mails.pop(to, None)
        self.post(app, to, **members)
        return self.arrived(to)

    def submit(self, header: str, sender: str, to: str = "", body: str = "Hello.") -> Mail:
        """The same by SMTP, from a client without an account."""
        to = to or self.reader()
        self.relay.send(to, header=header, sender=sender, body=body)
        return self.arrived(to)

    def is_stopped(self, app: Application, to: str, **members: object) -> bool:
        """Sends a message, and waits for its final event."""
        self.claimed.add(to)
        sent = self.post(app, to, **members).id
        event = app.node.wait_for_event(id=sent, event="delivered,suppressed")
        return bool(event["event"] == "suppressed")

    def signed(self, mail: Mail) -> list[str]:
        """The names of the fields that the first signature covers; none if it does not verify."""
        def look_up(name: bytes, **_: object) -> bytes | None:
            records = self.dns.records.get(name.decode().rstrip("."), {}).get("TXT")
            return b"".join(records[0].strings) if records else None

        message = dkim.DKIM(mail.content)
        return [n.decode() for n in message.include_headers] if message.verify(0, look_up) else []

    def visit(self, url: str, body: bytes | None = None, headers: dict[str, str] | None = None,
              method: str | None = None, at: Node | None = None) -> Answer:
        return request((at or self.relay).api, urlsplit(url).path, body, headers, method)

    def click(self, url: str, at: Node | None = None) -> Answer:
        return self.visit(url, ONE_CLICK, FORM, at=at)

    def entries(self, app: Application) -> list[tuple[str, str, str]]:
        return [(entry["address"], entry["list"], entry["cause"])
                for entry in app.get("/v1/suppressions")["suppressions"]]

    def report(self, to: str, kind: str, fields: str, returned: bytes = b"") -> Reply:
        """Sends a report of RFC 6522, as a stranger."""
        content = (
            f"From: daemon@far.test\r\nContent-Type: multipart/report; report-type={kind};"
            " boundary=cut\r\n\r\n--cut\r\n\r\nSorry.\r\n--cut\r\n"
            f"Content-Type: message/{kind}\r\n\r\n{fields}\r\n").encode()
        if returned:
            content += b"--cut\r\nContent-Type: message/rfc822\r\n\r\n" + returned
        with Client(self.relay.port, "127.0.0.2") as client:
            return client.submit(content + b"\r\n--cut--\r\n", to, sender="")

    def bounce(self, to: str, about: str, returned: bytes = b"") -> Reply:
        return self.report(
            to, "delivery-status", "Reporting-MTA: dns; mx.far.test\r\n\r\nFinal-Recipient: rfc822;"
            f" {about}\r\nAction: failed\r\nStatus: 5.1.1\r\n", returned)

    def complain(self, mail: Mail) -> Reply:
        return self.report(f"complaints@{RETURN_DOMAIN}", "feedback-report",
                           "Feedback-Type: abuse\r\nUser-Agent: t\r\nVersion: 1\r\n", mail.content)

    def told(self, kind: str, *members: str, at: Node | None = None) -> list[tuple[object, ...]]:
        events: list[Table] = (at or self.relay).events(event=kind)
        return [tuple(event[member] for member in members) for event in events]
