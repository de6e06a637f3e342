"""`bounced` selects hard and late bounces in every filter, and each kind has its own word."""

import base64
import os

from kit.system import wait_for, write_secret
from tenants.reports.report_rig import Receiver, ReportRig, bounce

WORDS = {
    "bounced": ["bounced", "returned"],
    "late_bounce": ["bounced"],
    "hard_bounce": ["returned"],
}


def test_each_filter(rig: ReportRig) -> None:
    node, receiver = rig.relay, Receiver()
    rig.callback(receiver.listener.close)
    secret = write_secret(rig.folder / "secret", b"whsec_" + base64.b64encode(os.urandom(32)))
    common = {"all_mail": True, "secret_file": secret}
    node.settings["webhook"] = [
        common | {"name": word, "url": f"{receiver.url}/declared/{word}", "events": [word]}
        for word in WORDS
    ]
    rig.start()
    shop, made = rig.customer("shop"), {}
    for word in WORDS:
        line = f"webhook create {receiver.url}/made/{word} --all-mail --events {word}"
        made[word] = node.ask(line)["id"]
    path = f"/v1/webhooks/{made['late_bounce']}"
    changed = node.request(path, {"events": node.get(path)["events"]}, method="PATCH")
    rig.equal("a list that is sent back", changed.json["events"], ["bounced"])
    twin = node.call(f"webhook create {receiver.url}/made/late_bounce --all-mail --events bounced")
    rig.exits(twin, 65, "already posts")

    rig.host.replies["gone@far.test"] = "550 5.1.1 No such user"
    rig.expect_mail("app@client.test")
    node.send("gone@far.test", sender="app@client.test")
    node.wait_for_event(event="returned")
    mail = rig.sent(shop)
    rig.accepted(rig.bring(bounce(mail), mail.sender))
    rig.passed_on(shop)

    def posted(path: str) -> list[str]:
        return sorted(kind for key, kind in list(receiver.kinds.items()) if key[0] == path)

    for word, kinds in WORDS.items():
        rig.equal(f"events {word}", sorted(one["event"] for one in node.events(event=word)), kinds)
        text = node.command("trace", "--outcome", word)
        found = [to in text for to in ("gone@far.test", mail.recipients[0])]
        rig.equal(f"trace {word}", found, [kind in kinds for kind in ("returned", "bounced")])
        for path in f"/made/{word}", f"/declared/{word}":
            wait_for(path, lambda path=path, kinds=kinds: posted(path) == kinds)
