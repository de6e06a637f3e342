"""The rig of the cases for reports that come by mail, and the reports themselves."""

import http.client
import itertools
import json
import socket
from typing import Any

from kit.application import Application
from kit.messages import STRANGER
from kit.next_host import Mail
from kit.node import Node, Table
from kit.rig import Rig
from kit.smtp_client import Client, Reply
from kit.system import LOOPBACK, Failure, Listener, free_port, run, wait_for

# The senders' domains and this one have one organization, so the return address aligns.
DOMAIN = "bounces.example.com"
COMPLAINTS = f"complaints@{DOMAIN}"
LATE = ("bounced", "complained", "unsubscribed")
NUMBERS = itertools.count()


def report(kind: str, text: str, fields: str, returned: bytes) -> bytes:
    """A message of RFC 6522, with a Message-ID of its own."""
    return (f"From: MAILER-DAEMON@far.test\r\nMessage-ID: <{next(NUMBERS)}@far.test>\r\n"
            "Date: Mon, 4 Jan 2027 10:00:00 +0000\r\nSubject: About your mail\r\n"
            f"Content-Type: multipart/report; report-type={kind}; boundary=part\r\n\r\n"
            f"--part\r\n\r\n{text}\r\n--part\r\nContent-Type: message/{kind}\r\n\r\n{fields}\r\n"
            "--part\r\nContent-Type: message/rfc822\r\n\r\n"
            ).encode() + returned + b"\r\n--part--\r\n"


def bounce(mail: Mail, action: str = "failed", status: str = "5.1.1",
           reply: str = "550 5.1.1 No such user", to: str = "",
           returned: bytes | None = None) -> bytes:
    fields = (f"Reporting-MTA: dns; mx.far.test\r\n\r\n"
              f"Final-Recipient: rfc822; {to or mail.recipients[0]}\r\nAction: {action}\r\n"
              f"Status: {status}\r\nDiagnostic-Code: smtp; {reply}\r\n")
    return report("delivery-status", "See below.", fields,
                  mail.content if returned is None else returned)


def complaint(mail: Mail, kind: str = "abuse") -> bytes:
    """With the reader's address masked, as providers send it."""
    header = mail.content.partition(b"\r\n\r\n")[0] + b"\r\n"
    return report("feedback-report", "A reader has objected.",
                  f"Feedback-Type: {kind}\r\nUser-Agent: Tests/1\r\nVersion: 1\r\n",
                  header.replace(mail.recipients[0].encode(), b"redacted@far.test"))


def letter(text: str, *fields: str) -> bytes:
    return "\r\n".join(["From: jo@far.test", "Subject: Hello", *fields, "", text, ""]).encode()


class Receiver:
    """The endpoint of webhooks."""

    # The rig assigns it in its own network.
    address = "10.77.0.1"

    def __init__(self) -> None:
        port = free_port()
        self.url = f"http://{self.address}:{port}"
        # By path and event id.
        self.kinds: dict[tuple[str, str], str] = {}
        self.listener = Listener(self.address, port, self._serve)

    def late(self, path: str) -> list[str]:
        return [kind for key, kind in list(self.kinds.items()) if key[0] == path and kind in LATE]

    def _serve(self, connection: socket.socket) -> None:
        with connection.makefile("rb") as stream:
            path = stream.readline().split()[1].decode()
            length = int(http.client.parse_headers(stream)["Content-Length"])
            for event in json.loads(stream.read(length))["events"]:
                self.kinds[path, event["event_id"]] = event["event"]
        connection.sendall(b"HTTP/1.1 200 OK\r\nConnection: close\r\nContent-Length: 0\r\n\r\n")


class ReportRig(Rig):
    """All mail goes by MX, and `host` is that of far.test and of the senders' domains."""

    programs = {"postfix": "postfix", "unshare": "util-linux", "ip": "iproute2"}
    needs_own_network = True
    leaves_mail_queued = True
    customers_domain = "example.com"

    def prepare(self) -> None:
        run(self.folder, "ip", "address", "add", f"{Receiver.address}/32", "dev", "lo")
        self.dns.put("mx.far.test", "A", LOOPBACK)
        for domain in ("far.test", "client.test", "shop.example.com", "club.example.com"):
            self.dns.put(domain, "MX", "10 mx.far.test.")

    def configure(self, relay: Node) -> None:
        relay.add_api()
        del relay.settings["route"]
        relay.settings["delivery"] |= {"port": self.host.port, "tls": "may"}
        relay.settings["feedback"] = {"domain": DOMAIN}
        relay.settings["suppression"] = {"interval": "1s"}

    def post(self, app: Application, *to: str, **members: Any) -> str:
        mail = {"from": f"app@{app.account}.example.com", "to": list(to), "text": "Hi."}
        answer = app.request("/v1/messages", mail | members)
        if answer.status != 202:
            raise Failure(f"{answer.status}: {answer.text}")
        return str(answer.id)

    def sent(self, app: Application, to: str = "", **members: Any) -> Mail:
        """A message that the next host has accepted."""
        to = to or self.recipient("far.test")
        self.expect_mail(to)
        count = len(self.mail_to(to))
        self.post(app, to, **members)
        return wait_for(f"mail for {to}", lambda: self.mail_to(to)[count:])[0]

    def mail_to(self, address: str) -> list[Mail]:
        return [mail for mail in list(self.host.arrivals) if address in mail.recipients]

    def passed_on(self, app: Application) -> list[Mail]:
        """The mail for the application, all of which the caller must check."""
        sender = f"app@{app.account}.example.com"
        self.expect_mail(sender)
        self.wait_until_empty()
        return self.mail_to(sender)

    def bring(self, content: bytes, to: str, node: Node | None = None,
              source: str = STRANGER) -> Reply:
        with Client((node or self.relay).port, source) as client:
            return client.submit(content, to, sender="")

    def late(self, mail: Mail, node: Node | None = None) -> list[Table]:
        events = (node or self.relay).events(to=mail.recipients[0])
        return [event for event in events if event["event"] in LATE]

    def kept(self) -> list[Table]:
        return list(self.relay.get("/v1/reports")["reports"])


def entries(app: Application) -> list[tuple[str, str | None, str]]:
    return [(one["address"], one["list"], one["cause"])
            for one in app.get("/v1/suppressions")["suppressions"]]
