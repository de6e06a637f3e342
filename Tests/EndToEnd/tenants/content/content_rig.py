"""A rig whose nodes keep content, and the mail that its tests share."""

import random
import urllib.request
from email.message import EmailMessage, Message
from email.policy import SMTP

from kit.node import Node
from kit.rig import Rig
from kit.smtp_client import Client
from kit.system import wait_for

PDF = random.Random(1).randbytes(200_001)
DISCARDED = "reader@void.test"


def invoice() -> EmailMessage:
    mail = EmailMessage(SMTP)
    mail["From"] = "Shop <billing@shop.test>"
    mail["Subject"] = "Rechnung für März"
    mail["Message-ID"] = "<first@shop.test>"
    mail.set_content("Привет\n" * 5000, charset="koi8-r", cte="quoted-printable")
    mail.add_alternative("<p>Grüße</p>", subtype="html", cte="base64")
    mail.add_attachment(PDF, "application", "pdf", filename="Größe " * 8 + ".pdf")
    mail.add_attachment(b"<script>alert(1)</script>", "text", "html", filename="../x.html")
    return mail


def download(node: Node, path: str) -> tuple[bytes, Message]:
    opener = urllib.request.build_opener(urllib.request.ProxyHandler({}))
    with opener.open(f"http://{node.admin}/v1/messages/{path}", timeout=300) as answer:
        return answer.read(), answer.headers


def listed(node: Node, query: str = "limit=1000") -> list[str]:
    return [one["id"] for one in node.get(f"/v1/messages?{query}")["messages"]]


class ContentRig(Rig):
    def configure(self, relay: Node) -> None:
        relay.add_api()
        relay.settings["route"].insert(0, {"domains": ["void.test"], "via": "discard"})
        relay.settings["dkim"] = {"check_dns": False}
        relay.settings["history"] = {"keep_content": "7d", "subjects": True}

    def keep(self, content: bytes, node: Node | None = None) -> str:
        """Returns the queue id once the message has been delivered."""
        to = self.recipient()
        with Client((node or self.relay).port) as client:
            sent = client.submit(content, to).must_be(250).queue_id
        self.arrived(to)
        self.relay.wait_for_event(id=sent, event="delivered")
        return sent

    def wait_until_kept(self, *ids: str) -> None:
        wait_for("the kept messages", lambda: set(ids) <= set(listed(self.relay)))
