"""The status, the figures and the notifications follow what recipients experience."""

import re
from datetime import UTC, datetime, timedelta

import pytest

from kit.next_host import Session
from kit.node import Node, Table
from kit.rig import Rig
from kit.system import LOOPBACK, wait_for
from operators.status.chat import Chat

BULK = "Subject: News\r\nPrecedence: bulk\r\nList-Id: <news.client.test>"


def start(rig: Rig) -> None:
    """The providers "slow" and "other" take one message a minute. Other domains have no limit."""
    rig.leaves_mail_queued = True
    for name in ("slow", "other", "fast", "grey"):
        rig.dns.put(f"{name}.test", "MX", f"1 mx.{name}.test.")
        rig.dns.put(f"mx.{name}.test", "A", LOOPBACK)
    rig.dns.put("dead.test", "A", "127.0.9.9")
    for node in rig.relays:
        del node.settings["route"], node.settings["relay"]["domains"]
        node.settings["delivery"] |= {"port": rig.host.port, "late_after": "2s"}
        node.settings["provider"] = [{"name": name, "domains": [f"{name}.test"], "rate": "1/m"}
                                     for name in ("slow", "other")]
        node.add_api()
    rig.start()


def address(rig: Rig, domain: str) -> str:
    rig.expect_mail(to := rig.recipient(f"{domain}.test"))
    return to


def late(node: Node) -> list[Table]:
    return [one for one in node.get("/v1/problems")["problems"] if one["label"] == "mail_late"]


@pytest.mark.slow
def test_a_slow_provider(rig: Rig) -> None:
    chat = Chat(rig)
    rig.cluster()
    for node in rig.relays:
        node.settings["notify"] = {"url": chat.url}
    start(rig)
    node = rig.relay
    for _ in range(30):
        node.send(address(rig, "fast"))
    for _ in range(21):
        node.send(address(rig, "slow"))
    for relay in rig.relays:
        wait_for(f"the problem on {relay.name}", lambda r=relay: "20 recipients" in str(late(r)))
    [problem] = late(node)
    rig.equal("the subject", problem["subject"], {"kind": "site", "name": "slow"})
    rig.check("the end and the cause", re.search(
        r"needs about (1[5-9]|2[01])m; the cause is the limit on the rate", problem["sentence"]),
        problem)
    page = node.command("cluster", "status")
    rig.contains("the status", page, "MAIL LATE", "posthouse why slow")
    wait_for("that waiting mail is not being sent",
             lambda: re.search(r"due (19|20) +sending 0 ", node.command("cluster", "status")))
    rig.equal("the health", node.command("cluster", "health"),
              "healthy, can lose 1 more; mail late; 1 warning; see posthouse cluster status\n")
    rig.equal("the readiness", node.request("/readyz").status, 200)
    node.wait_for_metric('warnings{kind="mail_late"}', 1)
    wait_for("the first provider", lambda: any(
        (one["site"], one["late"]) == ("slow", 20) for one in node.get("/v1/sites")["sites"][:1]))
    wait_for("the notification", lambda: chat.states("mail_late"))
    for query in ("since=1h", "by=site&name=slow", "by=stream&step=minute"):
        total = node.get(f"/v1/stats?{query}")["total"]
        rig.check(f"waiting mail in {query}", total["delivery_p95_ms"] >= 30_000, total)
    node.command("queue", "drop", "--all", "--yes")
    wait_for("the end", lambda: not late(node))
    rig.equal("the notifications", [len(one["problems"]) for one in chat.messages], [1])
    rig.equal("the log lines", len(node.logged("mail is late")), 1)


def test_mail_that_may_wait(rig: Rig) -> None:
    """Only the mail that comes last is late, so all other mail was older when it was judged."""
    def answer(stage: str, session: Session) -> str | None:
        if stage == "rcpt" and session.recipient.endswith("@grey.test"):
            return "450 4.2.0 Greylisted, see https://grey.test/help"
        return None

    rig.host.script = answer
    start(rig)
    node = rig.relay
    shop, club = rig.customer("shop"), rig.customer("club")
    tomorrow = (datetime.now(UTC) + timedelta(days=1)).isoformat()
    node.command("account", "update", "shop", "--rate", "1/h")
    node.command("account", "pause", "club")
    node.command("queue", "hold", "--from", "held@client.test", "--for", "1h", "--yes")
    for _ in range(6):
        node.send(address(rig, "other"), header=BULK)
        node.send(address(rig, "fast"), sender="held@client.test")
        node.send(address(rig, "grey"))
        node.send(address(rig, "dead"))
        rig.host.replies[full := address(rig, "fast")] = "452 4.2.2 The mailbox is full"
        node.send(full)
        rig.equal("scheduled", node.inject(address(rig, "fast"), send_at=tomorrow).status, 202)
        for app in (shop, club):
            mail = {"from": f"app@{next(iter(app.domains))}", "to": [address(rig, "fast")],
                    "text": "Hi."}
            rig.equal("a customer's mail", app.request("/v1/messages", mail).status, 202)
    for _ in range(5):
        node.send(address(rig, "slow"))
    wait_for("the problem", lambda: "4 recipients" in str(late(node)))
    rig.equal("the late mail", [(one["subject"]["name"], one["waiting"]) for one in late(node)],
              [("slow", 4)])
    rig.check("the rate that holds mail back", "account_rate" in reasons(node, "fast.test"))


def test_mail_that_expires_is_late_in_time(rig: Rig) -> None:
    start(rig)
    rig.relay.settings["delivery"]["late_after"] = "1m"
    rig.relay.reload()
    for _ in range(5):
        rig.relay.send(address(rig, "slow"), header="Posthouse-Expires-In: 20s")
    wait_for("the problem", lambda: "half of their time to expire" in str(late(rig.relay)))


def test_a_late_archive_copy_does_not_concern_its_sender(rig: Rig) -> None:
    rig.relay.settings["copy"] = [{"bcc": [archive := address(rig, "other")]}]
    rig.host.replies[archive] = "451 4.3.0 Try later"
    start(rig)
    shop = rig.customer("shop")
    for _ in range(4):
        shop.request("/v1/messages", {"from": f"app@{next(iter(shop.domains))}",
                                      "to": [address(rig, "fast")], "text": "Hi."})
    for _ in range(5):
        rig.relay.send(address(rig, "slow"))
    wait_for("the problem", lambda: "4 recipients" in str(late(rig.relay)))
    rig.equal("the late mail", [one["subject"]["name"] for one in late(rig.relay)], ["slow"])
    total = shop.get("/v1/stats")["total"]
    rig.check("the customer's time", total["delivery_mean_ms"] < 2000, total)


def reasons(node: Node, domain: str) -> list[str]:
    return [one["label"] for one in node.get(f"/v1/why?domain={domain}")["reasons"]]


def test_why_names_no_rate_that_limits_nothing(rig: Rig) -> None:
    start(rig)
    shop = rig.customer("shop")
    rig.relay.command("account", "update", "shop", "--rate", "1000/s")
    for _ in range(600):
        shop.request("/v1/messages", {"from": f"app@{next(iter(shop.domains))}",
                                      "to": [address(rig, "slow")], "text": "Hi."})
    wait_for("the problem", lambda: "mail of account shop to slow is late" in str(late(rig.relay)))
    rig.check("mail without a lease", rig.relay.get("/v1/cluster")["queue"]["due"])
    rig.equal("the reasons", reasons(rig.relay, "slow.test"), ["rate"])
