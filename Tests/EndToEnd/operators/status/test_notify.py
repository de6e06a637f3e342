"""`[notify]` reports each grave problem once, to a URL and by mail."""

import pytest

from kit.dkim_key import Key
from kit.node import Node, form_cluster, start_all
from kit.rig import Rig
from kit.system import wait_for, write_secret
from operators.seal.search import search
from operators.status.chat import TOKEN, Chat

OPS = "ops@far.test"


def test_check_notify(rig: Rig) -> None:
    chat, node, key = Chat(rig), rig.relay, Key()
    (rig.folder / "client.test").mkdir()
    write_secret(rig.folder / "client.test/s.pem", key.pem)
    node.settings["dkim"] = {"keys": f"{rig.folder}/{{domain}}/{{selector}}.pem",
                             "check_dns": False}
    rig.start()
    rig.check("a hint", "no notification is sent" in node.run("doctor").stdout)
    rig.equal("a test without [notify]", node.run("check", "notify").returncode, 10)

    node.settings["notify"] = {"url_file": write_secret(rig.folder / "url", chat.url.encode()),
                               "mail": [OPS], "from": "relay@client.test"}
    node.stop()
    node.start()
    node.command("check", "notify")
    rig.check("the text", "test notification" in chat.messages[0]["text"])
    mail = rig.arrived(OPS)
    rig.equal("the sender", mail.sender, "relay@client.test")
    rig.check("a valid signature", key.verifies(mail.content), mail.content)
    rig.equal("events of the queue", node.events(), [])

    chat.status = 503
    failed = node.run("check", "notify")
    rig.check("the failure", failed.returncode == 10 and "HTTP status 503" in failed.stdout)
    check_secrecy(rig, node, failed.stdout + failed.stderr)

    chat.status = 200
    node.settings["notify"] = {"url": chat.url}
    node.stop()
    node.start()
    check_secrecy(rig, node, "")

    del node.settings["notify"]
    node.stop()
    node.start()
    mistyped = node.run("config", "set", "notify.url", chat.url.replace("http:", "htp:"))
    misnamed = node.run("config", "add", "-", content=f"[notify]\nslack = '{chat.url}'\n")
    rig.equal("two faults", [mistyped.returncode, misnamed.returncode], [78, 78])
    stored = node.command("config", "set", "notify.url", chat.url)
    node.command("check", "notify")
    rig.equal("the tests that have arrived", len(chat.messages), 2)
    check_secrecy(rig, node, mistyped.stdout + mistyped.stderr + misnamed.stdout + misnamed.stderr
                  + stored + node.command("config", "diff"))


def test_own_domain_without_a_route(rig: Rig) -> None:
    """Anybody can point another domain at the relay, so only its own domain is reported."""
    chat, node = Chat(rig), rig.relay
    rig.leaves_mail_queued = True
    node.settings |= {"notify": {"url": chat.url}, "route": []}
    node.settings["relay"]["domains"] = ["own.test"]
    for domain in ("foreign.test", "own.test"):
        rig.dns.put(domain, "MX", f"10 {node.settings['node']['hostname']}.")
    rig.start()
    node.send("a@foreign.test")
    wait_for("the warning", lambda: node.notes("comes_back"))
    node.send("a@own.test")
    wait_for("the notification", lambda: chat.states("comes_back"))
    rig.check("only the own domain", "own.test" in str(chat.messages)
              and "foreign.test" not in str(chat.messages), chat.messages)


def check_secrecy(rig: Rig, node: Node, output: str) -> None:
    """Looks for the URL's token in all that even an administrator can read."""
    backup = rig.folder / f"backup-{len(node.runs)}"
    node.command("backup", "save", str(backup))
    places = {"the output": output.encode(), "the backup": backup.read_bytes(),
              "the log": "\n".join(line for run in node.runs for line in run.lines).encode()}
    for line in ("config show", "config show --effective", "config get notify.url",
                 "config history", "audit", "cluster status", "doctor"):
        ended = node.call(f"{line} -o json")
        rig.check(f"`{line}` to be understood", ended.returncode != 64, ended.stderr)
        places[line] = (ended.stdout + ended.stderr).encode()
    rig.equal("where the URL is shown", [
        name for name, content in places.items() if search(content, {"url": TOKEN.encode()})], [])


def start_cluster(rig: Rig, notify: dict) -> None:
    rig.cluster()
    for node in rig.relays:
        node.settings["notify"] = notify
    rig.start()
    rig.relay.command("cluster", "health", "--wait", "60s")


def make_leader(rig: Rig, node: Node) -> None:
    def leads() -> bool:
        node.run("cluster", "transfer-leader", node.name)
        return rig.leader() is node

    wait_for(f"{node.name} to lead", leads)


@pytest.mark.slow
def test_without_quorum(rig: Rig) -> None:
    """The survivor reports the beginning, and another node learns of that and reports the end."""
    chat = Chat(rig)
    start_cluster(rig, {"url": chat.url, "mail": [OPS]})
    survivor, successor, other = rig.relays
    chat.status = 503
    successor.kill()
    other.kill()
    mail = rig.arrived(OPS)
    rig.check("the problem", b"(no_quorum)" in mail.body, mail.body)
    wait_for("the warning", lambda: "HTTP status 503" in survivor.notes("notify_failing"))
    chat.status = 200
    wait_for("the beginning", lambda: chat.states("no_quorum"))
    start_all([successor, other])
    make_leader(rig, successor)
    wait_for("the end", lambda: "ended" in chat.states("no_quorum"))
    rig.equal("the messages", chat.states("no_quorum"), ["begun", "ended"])
    wait_for("the warning's end", lambda: not survivor.notes("notify_failing"))


@pytest.mark.long
def test_one_message_for_each_change(rig: Rig) -> None:
    chat = Chat(rig)
    start_cluster(rig, {"url": chat.url})
    leader = rig.leader()
    lost, successor = (node for node in rig.relays if node is not leader)
    chat.status = 503
    lost.kill()
    wait_for("the warning", lambda: "HTTP status 503" in successor.notes("notify_failing"))
    chat.status = 200
    wait_for("the beginning", lambda: chat.states("voter_unreachable"))
    # The leader withdraws the warning a few seconds after it has stored what it sent.
    wait_for("the warning's end", lambda: not leader.notes("notify_failing"))
    leader.command("cluster", "transfer-leader", successor.name)
    lost.start()
    wait_for("the end", lambda: "ended" in chat.states("voter_unreachable"))
    rig.equal("the messages", chat.states("voter_unreachable"), ["begun", "ended"])
    rig.equal("who has sent the end", chat.messages[-1]["node"], successor.name)


@pytest.mark.slow
def test_planned_work_notifies_nobody(rig: Rig) -> None:
    """One node is stopped in order, and one is removed. A later outage is the first news."""
    chat = Chat(rig)
    for name in "bcde":
        rig.add_relay(name)
    form_cluster(rig.relays, rig.folder)
    for node in rig.relays:
        node.settings["notify"] = {"url": chat.url}
    rig.start()
    a, _, _, stopped, removed = rig.relays
    a.command("cluster", "health", "--wait", "60s")
    a.command("cluster", "remove", removed.name, "--yes")
    removed.wait_for_log("this node was removed from the cluster")
    rig.relays.remove(removed)
    stopped.stop()
    wait_for("the stop to show", lambda: a.run("cluster", "health").returncode == 10)
    # A problem that begins later is reported later.
    rig.host.close()
    rig.leaves_mail_queued = True
    a.send(rig.recipient())
    wait_for("the news of the lost host", lambda: chat.states("host_unusable"))
    about = [problem["id"] for message in chat.messages for problem in message["problems"]]
    rig.equal("news of planned work", [one for one in about if one.endswith((":d", ":e"))], [])
    rig.equal("the removed node's news", [one for one in chat.messages if one["node"] == "e"], [])
    rig.equal("its errors", [one for one in removed.daemon.lines if '"level":"error"' in one], [])
    stopped.start()


def test_repeated_crashes_of_a_single_node(rig: Rig) -> None:
    chat = Chat(rig)
    rig.relay.settings["notify"] = {"url": chat.url}
    rig.start()
    for _ in range(3):
        rig.relay.restart()
    wait_for("the beginning", lambda: chat.states("crash_loop"))
    rig.check("the count", "3 times" in chat.messages[0]["text"], chat.messages)
