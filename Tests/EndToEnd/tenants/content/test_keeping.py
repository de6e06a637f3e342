"""Kept content outlasts compaction and nodes, obeys its limits, and gives way to queued mail."""

import shutil

import pytest

from cluster.small.backlog_rig import LONG_ORCPT, BacklogRig
from cluster.small.test_disk import noise
from kit.node import Node, form_cluster
from kit.smtp_client import Client
from kit.system import run, wait_for
from tenants.content.content_rig import DISCARDED, ContentRig, download, listed


def has_all(node: Node, texts: dict[str, str]) -> bool:
    return all(node.request(f"/v1/messages/{sent}/raw").text.endswith(f"{text}\r\n")
               for sent, text in texts.items())


def test_time_and_size(rig: ContentRig) -> None:
    node = rig.relay
    node.settings["history"]["content_size"] = "20KB"
    rig.start()
    mail = {"from": "app@shop.test", "to": [DISCARDED], "text": "Your invoice."}
    early = rig.customer().request("/v1/messages", mail).id
    news = [rig.keep(b"\r\nNews\r\n"), *(node.send(DISCARDED) for _ in range(60))]
    rig.wait_until_empty()
    left = wait_for("the size limit", lambda: news[0] not in (ids := listed(node)) and ids)
    rig.check("the newest, and the other account's", {early, news[-1]} <= set(left), left)
    wait_for("the gauge", lambda: 15_000 < node.metric("kept_bytes") <= 20_000)
    node.command("account", "update", "shop", "--keep-content", "1d")
    node.settings["history"]["keep_content"] = "1s"
    node.reload()
    wait_for("the new time", lambda: listed(node) == [early])
    # A stop saves the last rows, which would take up to a minute.
    node.stop()
    node.start()
    node.wait_for_metric("kept_messages", 1)


def test_account_of_the_settings(rig: ContentRig) -> None:
    node = rig.relay
    node.settings["history"] = {}
    node.settings["account"] = [{"name": "filed", "networks": ["127.0.0.1"], "subjects": True,
                                 "keep_content": "1d", "content_size": "10KB"}]
    rig.start()
    first = rig.keep(b"Subject: Filed\r\n\r\nHi\r\n")
    rig.equal("its subject", node.get(f"/v1/messages/{first}")["subject"], "Filed")
    # The account has only mail that comes by SMTP.
    to = rig.recipient()
    node.wait_for_event(id=node.inject(to).id, event="delivered")
    rig.arrived(to)
    rig.wait_until_empty()
    rig.equal("only its content", listed(node), [first])
    *_, last = [node.send(DISCARDED) for _ in range(50)]
    wait_for("its size limit", lambda: first not in (ids := listed(node)) and last in ids)
    node.settings["account"][0]["keep_content"] = "0s"
    node.settings["history"] = {"keep_content": "1d"}
    node.reload()
    wait_for("its new time", lambda: not listed(node))


@pytest.mark.slow
def test_lost_disks(rig: ContentRig) -> None:
    """Two of three disks are lost, one after the other."""
    rig.cluster()
    rig.start()
    bodies = [f"Line of {n}.\r\n" * (20_000 if n < 6 else 1) + "End" for n in range(18)]
    texts = {rig.relays[n % 3].send(DISCARDED, body=text): text for n, text in enumerate(bodies)}
    rig.wait_until_kept(*texts)
    for lost in rig.relays[1:]:
        lost.kill()
        wait_for("all content", lambda: has_all(rig.relay, texts))
        shutil.rmtree(lost.data)
        lost.start()
        wait_for("two copies again",
                 lambda lost=lost: lost.metrics().get("posthouse_kept_lacking_copies") == 0)
        wait_for("three voters", lambda: rig.relay.run("cluster", "status").returncode == 0)
    rig.relay.kill()
    wait_for("all content on new disks", lambda: has_all(rig.relays[1], texts))


@pytest.mark.long
def test_a_leaving_node_hands_over(rig: ContentRig) -> None:
    *_, worker = map(rig.add_relay, "bcd")
    form_cluster(rig.relays, rig.folder, voters=3)
    for node in rig.relays:
        node.settings["cluster"]["copies"] = 1
    rig.start()
    texts = {worker.send(DISCARDED, body=f"Text {n}"): f"Text {n}" for n in range(10)}
    rig.wait_until_kept(*texts)
    rig.relay.ask("cluster remove d --yes")
    worker.kill()
    wait_for("all content", lambda: has_all(rig.relay, texts))


@pytest.mark.root
@pytest.mark.slow
def test_gives_way_on_disk(rig: ContentRig) -> None:
    """More is to be kept than the volume holds, and then half of it is needed for the queue."""
    node, content = rig.relay, noise(2)
    node.data.mkdir()
    run(rig.folder, "mount", "-t", "tmpfs", "-o", "size=128m,mode=700", "v", str(node.data))
    rig.callback(run, rig.folder, "umount", "--lazy", str(node.data))
    rig.start()
    node.command("queue", "hold", "--from", "held@far.test", "--for", "1h", "--yes")

    def send(to: str, sender: str = "news@far.test") -> str:
        def attempt() -> str | None:
            with Client(node.port) as client:
                reply = client.submit(content, to, sender=sender)
            return reply.queue_id if reply.code == 250 else None
        return wait_for("room", attempt)

    queued = [rig.recipient() for _ in range(32)]
    send(queued[0], "held@far.test")
    kept = [send(DISCARDED) for _ in range(20)]
    wait_for("compaction", lambda: len(list(node.data.glob("bodies/*.seg"))) > 5)
    node.restart()
    rig.check("compacted content", download(node, f"{kept[0]}/raw")[0].endswith(content))
    kept += [send(DISCARDED) for _ in range(45)]
    wait_for("the oldest to go", lambda: kept[0] not in listed(node))
    rig.check("the newest", download(node, f"{kept[-1]}/raw")[0].endswith(content))
    wait_for("the warning", lambda: "disk space" in node.notes("content_gives_way"))
    for to in queued[1:]:
        send(to, "held@far.test")
    node.ask("queue release --all --yes")
    rig.check("all queued mail", all(rig.arrived(to).content.endswith(content) for to in queued))


def test_gives_way_in_memory(rig: BacklogRig) -> None:
    node = rig.relay
    node.settings["node"]["memory"] = "86MiB"
    node.settings["history"] = {"keep_content": "7d"}
    node.settings["delivery"]["enabled"] = False
    rig.parameters = LONG_ORCPT
    rig.start()
    node.send(DISCARDED)
    node.ask("queue drop --all --yes")
    node.wait_for_metric("kept_messages", 1)
    rig.fill(node, 100)
    node.wait_for_metric("kept_messages", 0)
    wait_for("the warning", lambda: "memory" in node.notes("content_gives_way"))
