"""The status describes the whole cluster, and the log says each thing once."""

import re

from kit.rig import Rig
from kit.system import wait_for


def test_cluster_totals(rig: Rig) -> None:
    rig.cluster()
    rig.start()
    rig.wait_until_healthy()
    asked, *others = rig.relays
    for node in others * 30:
        node.send(to := rig.recipient())
        rig.arrived(to)
    wait_for("the peers' rates", lambda: asked.get("/v1/cluster")["cluster_rates"]["accepted"] >= 1)
    rig.equal("its own rate", asked.get("/v1/cluster")["rates"]["accepted"], 0)
    page = wait_for("the CPU", lambda: re.search(
        r"(?s).*VERSION(.*?\d+% +\d+%){3}.*", asked.command("cluster", "status")))[0]
    rig.check("the total", re.search(r"Traffic  accepted [1-9]", page), page)
    wide = asked.command("cluster", "status", "-o", "wide")
    for word in ("term", "APPLIED", "LAG", "LEASES"):
        rig.check(f"{word} only on the wide page", word in wide and word not in page, page)


def test_log_lines(rig: Rig) -> None:
    node = rig.relay
    node.settings["relay"]["allow"].append("8.0.0.0/8")
    node.add_api()
    rig.start()
    node.reload()
    node.reload()
    hints = [line["reason"] for line in node.logged("a setting is valid, but may need attention")]
    rig.check("each hint once", hints and len(set(hints)) == len(hints), hints)
    shop = rig.customer()
    mail = {"from": f"app@{next(iter(shop.domains))}", "to": [to := rig.recipient("far.test")],
            "text": "Hi."}
    shop.request("/v1/messages", mail)
    [message_id] = rig.arrived(to).values("Message-ID")
    [line] = wait_for("the line", lambda: node.attempts(to))
    rig.equal("its account and Message-ID", [line["account"], line["message_id"]],
              ["shop", message_id])
