"""Checks keys, roles and the audit log against real nodes."""

import contextlib
import http.client
import json
import re
import subprocess
from concurrent.futures import ThreadPoolExecutor
from typing import Any

import pytest

from kit.http_client import Answer, request
from kit.messages import SENDER
from kit.node import Node, Table
from kit.rig import Rig
from kit.system import PATIENCE_SECONDS, is_listening, wait_for, write_secret

UNKNOWN = {"token": f"phk_PH{'A' * 18}_{'x' * 40}"}
PRIVATE = "Diagnosis 4711"


class KeyRig(Rig):
    leaves_mail_queued = True

    def configure(self, relay: Node) -> None:
        relay.settings["suppression"] = {"enabled": True}


def create(node: Node, name: str, role: str, options: str = "") -> Table:
    return node.ask(f"key create {name} --role {role} {options}")


def bearer(key: Table) -> dict[str, str]:
    return {"Authorization": f"Bearer {key['token']}"}


def use(key: Table, node: Node, path: str, body: Any = None, method: str | None = None) -> Answer:
    return request(node.admin, path, body, bearer(key), method)


def words(key: Table, node: Node, line: str) -> list[str]:
    """A command that brings the key."""
    file = write_secret(node.path.with_name(key["id"]), key["token"].encode())
    return [node.program, *line.split(), "--server", node.url, "--token-file", file]


def command(key: Table, node: Node, line: str) -> subprocess.CompletedProcess[str]:
    return subprocess.run(words(key, node, line), capture_output=True, text=True, check=False,
                          timeout=PATIENCE_SECONDS)


def mail(to: str) -> Table:
    return {"from": SENDER, "to": [to], "subject": PRIVATE, "text": PRIVATE}


def test_roles(rig: KeyRig) -> None:
    rig.start()
    node = rig.relay
    scraper, reader, operator, admin = (
        create(node, role, role) for role in ("metrics", "read", "operate", "admin"))
    # First, since only ten refusals of a client are logged in a minute.
    rig.refused(use({"token": reader["token"][:-1] + "-"}, node, "/v1/queue"), 401, "is wrong")
    wait_for("the refusal in the log", lambda: node.logged("an HTTP request is refused", "wrong"))
    rig.equal("the scraper's answers",
              [use(scraper, node, path).status for path in ("/metrics", "/v1/cluster")], [200, 403])
    rig.equal("a rule", command(operator, node, "queue hold --all --for 1h --yes").returncode, 0)
    rig.refused(use(reader, node, "/v1/messages", mail("x@far.test")), 403, "operate, admin")
    queue_id = use(operator, node, "/v1/messages", mail("x@far.test")).id
    name = f"operate (key {operator['id']})"
    rig.equal("the sender", node.wait_for_event(event="accepted")["client"]["user"], name)
    rig.check("the key in the event", name in node.wait_for_event(event="held")["actor"])
    rig.check("content", PRIVATE in use(operator, node, f"/v1/queue/{queue_id}/body").text)
    served = 0
    for path, item in node.get("/v1/openapi.json")["paths"].items():
        if "get" in item:
            query = {"/v1/trace": "?q=x@far.test", "/v1/why": "?domain=far.test"}.get(path, "")
            answer = use(reader, node, re.sub(r"\{\w+\}", queue_id, path) + query)
            served += "x@far.test" in answer.text
            rig.check(f"no content in {path}", PRIVATE not in answer.text)
    rig.check("answers about the message", served >= 4, served)
    for line in ("key create x --role read", "key list", f"backup save {rig.folder}/b"):
        rig.equal(f"an operator's {line}", command(operator, node, line).returncode, 77)
    with rig.case("the last admin key"):
        ended = command(admin, node, f"key revoke {admin['id']}")
        rig.check("a refusal with the next step",
                  ended.returncode == 75 and "key create" in ended.stderr, ended)
        rig.check("root's warning", "No admin key" in node.call("key revoke admin").stderr)
    with rig.case("expiry"):
        brief = create(node, "brief", "read", "--expires 1s")
        wait_for("the expiry", lambda: "has expired" in use(brief, node, "/v1/cluster").text)
        states = {key["name"]: key["state"] for key in node.ask("key list --all")["keys"]}
        rig.equal("the states", [states[name] for name in ("read", "brief", "admin")],
                  ["active", "expired", "revoked"])
    for body in ({"name": ""}, {"name": "a\nb"}, {"name": "x" * 101}, {"role": "root"},
                 {"name": "root"},
                 {"expires_in_ms": 0}, {"expires_in_ms": 2**63 - 1}, {"name": reader["token"]}):
        rig.refused(node.request("/v1/keys", {"name": "x", "role": "read"} | body), 400, "invalid")
    node.command("backup", "save", str(rig.folder / "backup"))
    shown = node.command("key", "list", "--all") + node.command("audit", "-o", "json")
    stored = [file.read_bytes() for file in [rig.folder / "backup", *node.data.rglob("*")]
              if file.is_file()]
    everything = b"".join([*stored, shown.encode(), "".join(rig.transcript()).encode()])
    rig.check("the ids among them", reader["id"].encode() in b"".join(stored))
    for key in (scraper, reader, operator, admin):
        rig.check("no secret in files, log or lists", key["secret"][:-1].encode() not in everything)


def test_audit(rig: KeyRig) -> None:
    rig.expect_mail("x@far.test")
    rig.cluster()
    rig.start()
    a, b, c = rig.relays
    key = create(a, "bert", "operate")
    wait_for("the setting", lambda: b.get("/v1/suppressions").get("enabled"))
    for number in range(5):
        use(key, b, "/v1/suppressions/add", {"addresses": [f"n{number}@far.test"]})
    use(key, b, "/v1/queue/drop", {"filter": {"all": True}, "dry_run": True})
    use(key, b, "/v1/messages", mail("x@far.test"))
    c.command("backup", "save", str(rig.folder / "backup"))
    entries = c.ask("audit")["entries"]
    rig.equal("the entries", [(one["action"], one["node"], one["key"]) for one in entries],
              [("getBackup", "c", None), *[("addSuppressions", "b", key["id"])] * 5,
               ("createKey", "a", None), ("submitConfig", entries[-1]["node"], None)])
    rig.equal("another node's", a.ask("audit")["entries"], entries)
    for line, expected in (("--by bert", entries[1:6]), (f"--by {key['id']}", entries[1:6]),
                           ("--action KEY", entries[6:7]), ("n4@far.test", entries[1:2]),
                           ("--since 1h", entries), ("--since 0s", []), ("--by nobody", []),
                           (f"--limit 2 --after {entries[2]['id']}", entries[3:5])):
        rig.equal(f"audit {line}", a.ask(f"audit {line}")["entries"], expected)
    rig.equal("the next page", a.get("/v1/audit?limit=3")["next"], entries[2]["id"])
    rig.refused(a.request("/v1/audit?after=x"), 400, "after takes")
    leader = rig.leader()
    leader.ask(f"cluster transfer-leader {next(n.name for n in rig.relays if n is not leader)}")
    wait_for("the entry of a change that unsettles the quorum",
             lambda: a.ask("audit --action transferLeader")["entries"])
    b.ask("cluster remove b --yes")
    rig.equal("entries of a node's own removal",
              [one["node"] for one in a.ask("audit --action removeNode")["entries"]], ["b"])


def test_revocation(rig: KeyRig) -> None:
    rig.expect_mail("x@far.test")
    rig.cluster()
    rig.start()
    a, b, c = rig.relays
    key = create(a, "anna", "operate")
    rig.equal("a new key", [use(key, n, "/v1/queue").status for n in rig.relays], [200] * 3)
    rig.equal("an unknown key", use(UNKNOWN, b, "/v1/messages", mail("x@far.test")).status, 401)
    follower = rig.enter_context(subprocess.Popen(
        words(key, c, "events --follow --since 1h"), stdout=subprocess.PIPE,
        stderr=subprocess.PIPE, text=True))
    rig.callback(follower.kill)
    use(key, b, "/v1/messages", mail("x@far.test"))
    rig.check("an event", follower.stdout and "accepted" in follower.stdout.readline())
    body = json.dumps(mail("late@far.test")).encode()
    with contextlib.closing(http.client.HTTPConnection(b.admin, timeout=PATIENCE_SECONDS)) as kept:
        kept.request("POST", "/v1/messages", body[:-1], bearer(key) | {
            "Content-Type": "application/json", "Content-Length": str(len(body))})
        wait_for("every node's confirmation",
                 lambda: not a.ask(f"key revoke {key['token']}")["unconfirmed"])
        rig.equal("a revoked key", [use(key, n, "/v1/queue").status for n in rig.relays], [401] * 3)
        kept.send(body[-1:])
        rig.equal("an upload that had begun", kept.getresponse().status, 401)
    rig.equal("the follower's exit code", follower.wait(PATIENCE_SECONDS), 77)
    rig.equal("entries of it", len(c.ask("audit --action revokeKey")["entries"]), 1)


def test_leaderless(rig: KeyRig) -> None:
    rig.cluster()
    rig.start()
    leader = rig.leader()
    node = next(relay for relay in rig.relays if relay is not leader)
    rig.host.replies["x@far.test"] = "451 4.3.0 Later"
    old = create(leader, "old", "admin")
    queue_id = use(old, leader, "/v1/messages", mail("x@far.test")).id
    node.wait_for_event(event="deferred")
    # A stop makes a checkpoint, which has the old key as active.
    node.stop()
    node.start()
    new = create(node, "new", "operate")
    node.ask("key revoke old")
    applied = node.get("/v1/cluster")["local"]["applied"]
    for relay in rig.relays:
        relay.kill()
    node.launch()
    wait_for("the port", lambda: is_listening(int(node.admin.rpartition(":")[2])), 0.01)
    rig.refused(use(old, node, "/v1/cluster"), 401, "is revoked")
    status = use(new, node, "/v1/cluster").json
    rig.figures.append(f"{applied - status['local']['applied']} entries are only in the log")
    rig.check("the history", queue_id in use(new, node, "/v1/trace?q=x@far.test").text)
    wait_for("the queue", lambda: use(new, node, "/v1/queue").status == 200)
    listing = use(new, node, "/v1/queue").json
    rig.equal("the listing", (listing["total"], listing["stale"]), (1, True))
    rig.equal("the message", use(new, node, f"/v1/queue/{queue_id}").status, 200)
    rig.equal("the old key in the list", [key["state"] for key in node.get("/v1/keys")["keys"]
                                          if key["name"] == "old"], ["revoked"])
    rig.equal("other lists", [use(new, node, f"/v1/{path}").status
                              for path in ("audit", "users")], [200] * 2)
    rig.equal("the senders' answers",
              [use(key, node, "/v1/messages", mail("y@far.test")).status for key in (new, UNKNOWN)],
              [503, 503])


@pytest.mark.measurement
def test_cost(rig: KeyRig) -> None:
    rig.expect_mail("x@far.test")
    rig.start()
    node, key = rig.relay, create(rig.relay, "admin", "admin")

    def measure(count: int, path: str, body: Table | None = None) -> float:
        """Milliseconds of the node's CPU time for each request."""
        before = node.cpu_seconds()
        with ThreadPoolExecutor(8) as pool:
            statuses = set(pool.map(lambda _: use(key, node, path, body).status, range(count)))
        rig.check(f"answers to {path}", statuses <= {200, 202}, statuses)
        return (node.cpu_seconds() - before) * 1000 / count

    new = {"name": "many", "role": "read"}
    for total, more in ((10, 9), (10_000, 9_690)):
        measure(more, "/v1/keys", new)
        rig.figures.append(
            f"{total} keys: {measure(2000, '/v1/whoami'):.2f} ms a request, "
            f"{measure(500, '/v1/messages', mail('x@far.test')):.2f} ms a message, "
            f"{measure(300, '/v1/keys', new):.2f} ms a new key")
    rig.equal("the keys", len(node.ask("key list")["keys"]), 10_300)
    rig.equal("the entries", len(node.ask("audit --limit 20000")["entries"]), 10_300)
