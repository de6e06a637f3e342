"""What any node tells: `why`, `queue summary`, status notes, metrics; `provider resume`."""

import datetime
import signal
import threading
import time

import pytest

from delivery.pace.pace_rig import PaceRig
from delivery.pace.test_reactions import LISTED
from delivery.pace.test_sources import ABSENT, POOL
from kit.messages import SENDER
from kit.next_host import Session
from kit.node import Node, Table
from kit.system import PATIENCE_SECONDS, wait_for

CROWDED = "421 4.7.0 Too many connections from your IP"
GREYLISTED = "450 4.2.0 Recipient address rejected: Greylisted"
UNSIGNED = "550 5.7.26 Unauthenticated email is not accepted due to the domain's DMARC policy"
# A node gives up on a peer after 0.35 s. The rest is for a busy machine.
ANSWER_SECONDS = 3


def why(node: Node, name: str, label: str) -> Table:
    """Waits for the reason with this label."""
    def attempt() -> Table | None:
        answer = node.get(f"/v1/why?domain={name}")
        return answer if label in [r["label"] for r in answer.get("reasons", [])] else None

    return wait_for(f"{node.name} to give the reason {label} for {name}", attempt)


def note(node: Node, label: str) -> Table | None:
    return next((n for n in node.get("/v1/cluster")["notes"] if n["label"] == label), None)


def wait_for_metric(node: Node, line: str) -> None:
    wait_for(line, lambda: line in node.request("/metrics").text.splitlines())


def test_why_cluster(rig: PaceRig, checks_time: bool = False) -> None:
    """Connections at their limit, then a block and its end, as each node sees them."""
    may_answer, is_listed = threading.Event(), threading.Event()

    def script(stage: str, _: Session) -> str | None:
        if stage == "dot":
            may_answer.wait(PATIENCE_SECONDS)
        return LISTED if stage == "rcpt" and is_listed.is_set() else None

    rig.cluster()
    provider = rig.provider("mx.big.test", "one.test", "two.test", script=script)
    rig.add("provider", name="big", mx=["mx.big.test"], connections=3)
    rig.rule("blocked using", "pause 1h")
    rig.start()
    idle = why(rig.relay, "Jo@ONE.test", "idle")
    rig.equal("domain, site and how it was found:", (idle["domain"], idle["site"], idle["found"]),
              ("one.test", "big", "its MX host mx.big.test"))
    recipients = rig.send("one.test", 30) + rig.send("two.test", 10)
    for node in rig.relays:
        def counted() -> Table | None:
            answer = why(node, "one.test", "connections")
            is_whole = sum(answer["site_queue"].values()) == 40 and not answer["silent_nodes"]
            return answer if is_whole else None

        answer = wait_for("all mail to count for the site", counted)
        [source] = answer["sources"]
        rig.equal("connections:", source["connections"], {"used": 3, "allowed": 3, "is_max": True})
        rig.equal("those of the nodes:", sum(n["connections"] for n in source["nodes"]), 3)
        rig.equal("the domain's mail:", sum(answer["queue"].values()), 30)
    rig.equal("the summary:", [(site["site"], site["recipients"], site["by_age"][0])
                               for site in rig.relay.ask("queue summary")["sites"]],
              [("big", 40, 40)])
    wait_for_metric(rig.relay, 'posthouse_site_messages{site="big"} 40')
    wait_for_metric(rig.relay, 'posthouse_site_connections_allowed{site="big"} 3')
    may_answer.set()
    provider.wait_for(recipients)

    is_listed.set()
    # One node must hear two refusals to confirm the block.
    recipients = rig.send("one.test", len(rig.relays) + 1)
    for node in rig.relays:
        [source] = why(node, "big", "source_blocked")["sources"]
        rig.equal("state and class:", (source["state"], source["replies"][-1]["class"]),
                  ("blocked", "reputation_block"))
    page = rig.relay.call("why one.test").stdout
    rig.check("the block on the page, and no advice to retry",
              "blocked until" in page and "queue retry" not in page, page)
    wait_for_metric(rig.relay, 'posthouse_site_pauses{site="big"} 1')
    leader = rig.leader()
    asked, frozen = (node for node in rig.relays if node is not leader)
    frozen.daemon.freeze()
    start = time.monotonic()
    silent = asked.get("/v1/why?domain=two.test")["silent_nodes"]
    seconds = time.monotonic() - start
    frozen.daemon.process.send_signal(signal.SIGCONT)
    rig.check("an answer without the frozen node", frozen.name in silent, silent)
    if checks_time:
        rig.check("a quick answer", seconds < ANSWER_SECONDS, seconds)
    rig.figures.append(f"answer beside a frozen node: {seconds:.2f} s")

    is_listed.clear()
    remedy = wait_for("the note", lambda: note(asked, "source_blocked"))["remedy"]
    rig.equal("resumed:", asked.ask(remedy.rpartition("then run ")[2])["resumed"], 1)
    provider.wait_for(recipients + rig.send("two.test"))
    wait_for("the note to go", lambda: not note(leader, "source_blocked"))
    rig.equal("resumed again:", leader.ask("provider resume two.test")["resumed"], 0)


def test_why_causes(rig: PaceRig) -> None:
    """Each other cause of waiting, on one node."""
    rig.expect_mail(SENDER)
    node = rig.relay
    node.settings["delivery"]["retry"] = ["1h"]
    rig.provider("mx.any.test", "any.test", "new.test", "slow.test", "paced.test")
    for name, reply in (("grey", GREYLISTED), ("strict", UNSIGNED)):
        rig.provider(f"mx.{name}.test", f"{name}.test",
                     script=lambda stage, _, reply=reply: reply if stage == "rcpt" else None)
    rig.provider("mx.down.test", "down.test").close()
    rig.provider("mx.busy.test", "busy.test",
                 script=lambda stage, _: CROWDED if stage == "connect" else None)
    rig.add("provider", name="new_one", domains=["new.test"])
    rig.add("provider", name="paced", domains=["paced.test"], rate="120/m")
    rig.add("pool", name="default", addresses=POOL[:1])
    rig.add("pool", name="far", addresses=[ABSENT])
    today = datetime.datetime.now(datetime.UTC).date()
    rig.add("pool", name="new", addresses=POOL[1:2], warm_up=today.isoformat())
    rig.add("account", name="far", networks=["127.0.0.5/32"], pool="far")
    rig.add("account", name="new", networks=["127.0.0.6/32"], pool="new")
    rig.add("account", name="slow", networks=["127.0.0.7/32"], rate="1/h")
    rig.start()
    with rig.case("greylisting"):
        rig.send("grey.test", 2)
        wait_for("both deferrals", lambda: [
            (heard["class"], heard["count"]) for heard in why(node, "grey.test", "deferred")["deferrals"]
        ] == [("greylisted", 2)])
    with rig.case("a sender's domain"):
        rig.send("strict.test")
        answer = why(node, "strict.test", "site_alert")
        rig.equal("the domains:", [row["source"] for row in answer["sender_domains"]],
                  ["client.test"])
        rig.check("the note", "check sender client.test" in str(note(node, "site_alert")))
    with rig.case("no host"):
        rig.send("down.test")
        rig.check("its end", why(node, "down.test", "suspended")["suspended_until"])
    with rig.case("every connection is refused"):
        rig.send("busy.test", 12)
        answer = why(node, "busy.test", "refused")
        rig.check("the reply", CROWDED in answer["reasons"][0]["sentence"], answer)
    with rig.case("a pool"):
        rig.send("any.test", client="127.0.0.5")
        why(node, "any.test", "pool_missing")
        rig.check("the note", "account far" in str(note(node, "pool_missing")))
    with rig.case("a rate"):
        rig.send("slow.test", 3, "127.0.0.7")
        why(node, "slow.test", "account_rate")
        retried = node.ask("queue retry --domain slow.test --yes")
        rig.check("a retry changes no due mail",
                  retried["changed"] == 0 and retried["already_due"] > 0, retried)
    with rig.case("a site's rate"):
        rig.send("paced.test", 200)
        rig.equal("its limit:", why(node, "paced.test", "rate")["sources"][0]["messages_per_hour"][
            "allowed"], 7200)
    with rig.case("warm-up"):
        rig.send("new.test", 105, "127.0.0.6")
        wait_for("the rest to count as deferred", lambda: [
            node.get("/v1/why?domain=new.test")["queue"]["deferred"],
            *(site["deferred"] for site in node.ask("queue summary")["sites"]
              if site["site"] == "new_one")] == [5, 5])
        source = why(node, "new_one", "warm_up")["sources"][0]
        rig.equal("the address and its allowance:", (source["source"], source["warm_up"]["allowed"]),
                  (POOL[1], 100))
    with rig.case("a rule"):
        node.ask("queue hold --to ann@grey.test --for 1h --yes")
        rig.equal("rules for the domain and two addresses:", [
            len(node.ask(f"why {name}")["rules"])
            for name in ("grey.test", "Ann@grey.test", "bob@grey.test", "any.test")], [1, 1, 0, 0])
    with rig.case("mistakes"):
        rig.equal("exit codes:", [node.call(line).returncode for line in (
            "why gogle", "provider resume gogle", "why 'a b'", "why gmail")], [66, 66, 65, 0])
    wait_for_metric(node, 'posthouse_site_messages{site="new_one"} 5')


@pytest.mark.measurement
def test_why_cluster_in_time(rig: PaceRig) -> None:
    test_why_cluster(rig, checks_time=True)
