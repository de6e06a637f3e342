"""Checks accounts against real nodes."""

import datetime
import functools
import subprocess
import time
from concurrent.futures import ThreadPoolExecutor
from typing import Any

import pytest

from kit import many_keys, sasl
from kit.certificates import Certificate
from kit.http_client import Answer, request
from kit.messages import MESSAGE, PASSWORD, SENDER
from kit.next_host import Session
from kit.node import Node, Table
from kit.rig import Rig
from kit.smtp_client import Client
from kit.system import LOOPBACK, PATIENCE_SECONDS, Failure, free_port, wait_for, write_secret
from releases.archives import unpack

SENDER_DOMAIN = SENDER.partition("@")[2]


class AccountRig(Rig):
    defaults = {"backlog": 1_000_000, "accounts": 10_000}

    def configure(self, relay: Node) -> None:
        relay.add_api()


def post(node: Node, path: str, body: Table) -> Table:
    answer = node.request(path, body)
    if answer.status >= 300:
        raise Failure(f"{path}: {answer.status} {answer.text}")
    return answer.json


def locally(node: Node, *words: str) -> subprocess.CompletedProcess[str]:
    """A command that reads the node's settings file."""
    return subprocess.run([node.program, *words, "--config", str(node.path)], text=True,
                          capture_output=True, timeout=PATIENCE_SECONDS, check=False)


def new_account(node: Node, name: str, domain: str = SENDER_DOMAIN, signer: Table | None = None,
                **limits: object) -> Table:
    """Creates an account that may send from the domain. Returns its key."""
    post(node, "/v1/accounts", {"name": name, **limits})
    claim = {"domain": domain, "account": name, "verified": True}
    post(node, "/v1/domains", claim | (signer or {}))
    key = post(node, "/v1/keys", {"name": name, "role": "manage", "account": name})
    return key | {"from": f"sender@{domain}"}


def use(key: Table, node: Node, path: str, body: Any = None, method: str | None = None) -> Answer:
    return request(node.api, path, body, {"Authorization": f"Bearer {key['token']}"}, method)


def mail(key: Table, to: str) -> Table:
    return {"from": key["from"], "to": [to], "subject": "Hello", "text": "Hello."}


def send(key: Table, node: Node, to: str) -> Answer:
    return use(key, node, "/v1/messages", mail(key, to))


def test_commands(rig: AccountRig) -> None:
    node = rig.relay
    node.settings["account"] = [{"name": "filed", "users": ["jo"]}]
    node.settings["route"].insert(0, {"accounts": ["shop"], "via": "refuse"})
    rig.start()
    rig.settle()
    rig.check("a note on the route", "shop" in node.notes("account_missing"))
    made = node.ask("account create Shop --rate 600/m --priority low --max-queued-bytes 5MB")
    rig.equal("the account", [made[name] for name in (
        "name", "state", "rate", "priority", "max_queued_messages", "max_queued_bytes")],
        ["shop", "active", "600/m", "low", 100_000, 5_000_000])
    rig.equal("notes on the route", node.notes("account_missing"), "")
    changed = node.ask("account update shop --rate none --default-quota")
    rig.equal("the change", (changed["rate"], changed["priority"], changed["max_queued_bytes"]),
              (None, "low", 10**11))
    rig.check("the list", "shop" in node.command("account", "list"))
    for name, member, value in (
            ("", "name", ""), ("a b", "name", "a b"), ("..", "name", ".."), ("x", "name", "x" * 64),
            ("x", "rate", "fast"), ("x", "pool", "none"), ("x", "priority", "top"),
            ("x", "max_queued_messages", 0), ("x", "max_queued_bytes", 2**50 + 1)):
        rig.refused(node.request("/v1/accounts", {"name": name, member: value}), 400, member)
    for reason in ("a\nb", "x" * 501):
        rig.refused(node.request("/v1/accounts/shop/pause", {"reason": reason}), 400, "reason")
    rig.refused(node.request("/v1/accounts", {"name": "shop"}), 409, "account_exists")
    rig.refused(node.request("/v1/accounts", {"name": "filed"}), 409, "from_file")
    rig.equal("a missing account", node.call("account pause nobody").returncode, 66)
    rig.equal("a deletion without --yes", node.call("account delete shop").returncode, 64)
    rig.equal("a rule", node.call("queue hold --account shop --for 1s --yes").returncode, 0)
    rig.equal("the longest name", node.ask(f"account create {'x' * 63}")["state"], "active")
    first = node.get("/v1/accounts?limit=2")
    rig.equal("the next page", [one["name"] for one in node.get(
        f"/v1/accounts?after={first['next']}")["accounts"]], ["x" * 63])
    with rig.case("a search"):
        node.command("account", "pause", "x" * 63)
        for options, names in (("--search HO", ["shop"]), ("--state active", ["filed", "shop"]),
                               ("--state reported", []),
                               ("--sort worst", ["x" * 63, "filed", "shop"])):
            found = node.ask(f"account list {options}")["accounts"]
            rig.equal(options, [one["name"] for one in found], names)
        rig.equal("of the settings", node.get("/v1/accounts?search=ile")["in_settings"], ["filed"])
        for query in ("sort=best", "state=gone", "search=", "after=shop&sort=worst"):
            rig.refused(node.request(f"/v1/accounts?{query}"), 400, query.partition("=")[0])
    with rig.case("a route"):
        post(node, "/v1/domains", {"domain": SENDER_DOMAIN, "account": "shop", "verified": True})
        key = node.ask("key create shop --role send --account shop") | {"from": SENDER}
        rig.check("its refusal", send(key, node, "x@far.test").status >= 400)
        new_account(node, "free")
        for account, sender, code, words in (
                ("shop", SENDER, 77, "priority low"), ("free", SENDER, 0, f"{SENDER_DOMAIN}/s"),
                ("free", "a@bank.test", 77, "not verified"), ("nobody", SENDER, 66, "nobody")):
            ended = locally(node, "check", "relay", "--way-in", "http", "--account", account,
                            sender, "x@far.test")
            rig.check(f"{code} and {words!r} from check relay", ended.returncode == code
                      and words in ended.stdout + ended.stderr, ended.stdout + ended.stderr)
    with rig.case("a clash"):
        (file := rig.folder / "shared.toml").write_text('[[account]]\nname = "free"\nusers = ["x"]')
        ended = node.run("config", "apply", str(file), "--yes")
        rig.check("a refusal", ended.returncode == 78 and "a customer's account" in ended.stderr,
                  (ended.returncode, ended.stdout, ended.stderr))
        node.settings["account"].append({"name": "shop", "networks": [LOOPBACK]})
        node.reload("settings not reloaded")
        rig.contains("the note", node.notes("reload_refused"), "a customer's account")


def test_a_stored_clash_stops_no_other_mail(rig: Rig) -> None:
    """The archive has the customer shop. Release 0.6.0 allowed an `[[account]]` of that name."""
    node, clashing = rig.relay, "127.0.0.7"
    rig.leaves_mail_queued = True
    unpack(rig, "0.6.0-node")
    node.settings["relay"]["allow"].append(clashing)
    node.settings["account"] = [{"name": "shop", "networks": [clashing]}]
    rig.start()
    rig.equal("readiness", node.request("/readyz").status, 200)
    rig.deliver(node.port)
    with Client(node.port, clashing) as client:
        rig.begins(client.offer(rig.recipient()), "MAIL: 451 4.3.5")
    wait_for("the note", lambda: "shop" in node.notes("declaration_failed"))


def test_pause(rig: AccountRig) -> None:
    rig.cluster()
    rig.start()
    a, b, c = rig.relays
    key = new_account(a, "shop", max_queued_messages=4)
    other = new_account(a, "other", "other.test")
    b.ask("account pause shop --reason 'Too many complaints'")
    to = [rig.recipient() for _ in range(4)]
    ids = [send(key, node, one).id for node, one in zip((a, b, c, a), to, strict=True)]
    for node in rig.relays:
        rig.refused(answer := send(key, node, "late@far.test"), 429, "account_quota")
        rig.check("Retry-After", answer.headers["Retry-After"])
    send(other, c, flowing := rig.recipient())
    rig.arrived(flowing)
    rig.equal("what has arrived", list(rig.host.mails), [flowing])
    rig.equal("the held mail", a.held(),
              dict.fromkeys(to, "451 4.7.1 Account shop is paused: Too many complaints"))
    rig.check("a note", "4 messages: Too many" in a.notes("account_paused"))
    rig.check("why", "account shop is paused" in a.call(f"why {to[0]}").stdout)
    own = use(key, c, "/v1/account").json
    rig.equal("its own view", (own["state"], own["pause"]["by"], own["queued_messages"]),
              ("paused", None, 4))
    for path, body, method in (("/resume", {}, "POST"), ("", {"rate": ""}, "PATCH")):
        for address in (a.api, a.admin):
            answer = request(address, f"/v1/accounts/shop{path}", body,
                             {"Authorization": f"Bearer {key['token']}"}, method)
            rig.check(f"a refusal of {method} {path}", answer.status in (403, 404), answer.status)
    use(key, a, "/v1/queue/release", {"filter": {"all": True}})
    a.ask(f"queue hold --id {ids[0]} --yes")
    rig.leader().restart()
    rig.equal("the pause after a kill", c.ask("account show shop")["state"], "paused")
    rig.equal("what has arrived", list(rig.host.mails), [flowing])
    c.ask("account resume shop")
    for one in to[1:]:
        rig.arrived(one)
    rig.equal("what stays held", list(a.held()), to[:1])
    a.ask(f"queue release --id {ids[0]} --yes")
    rig.arrived(to[0])


def test_timing(rig: AccountRig) -> None:
    """Mail with times obeys a pause, and counts towards the quota."""
    rig.start()
    node = rig.relay
    key = new_account(node, "shop", rate="100/s")
    node.ask("account pause shop")
    now = datetime.datetime.now(datetime.UTC)
    for to, members in (
            (soon := rig.recipient(), {"send_at": (now + datetime.timedelta(0, 2)).isoformat()}),
            ("later@far.test", {"send_at": (now + datetime.timedelta(1)).isoformat()})):
        rig.equal("an answer", use(key, node, "/v1/messages", mail(key, to) | members).status, 202)
    brief = mail(key, "code@far.test") | {"expires_in": "1s"}
    rig.equal("an answer", use(key, node, "/v1/messages", brief).status, 202)
    rig.claimed.add(SENDER)
    wait_for("the code's end", lambda: "code@far.test" not in node.held())
    wait_for("the due mail", lambda: soon in node.held())
    wait_for("the count", lambda: node.ask("account show shop")["queued_messages"] == 2)
    rig.equal("the status", node.get("/v1/cluster")["queue"]["held"], 1)
    node.ask("account resume shop")
    rig.arrived(soon)
    rig.equal("the scheduled mail", list(node.last_replies("scheduled")), ["later@far.test"])
    node.ask("account delete shop --drop-mail --yes")


def test_sign_in(rig: AccountRig) -> None:
    node = rig.relay
    pem = write_secret(rig.folder / "relay.pem", Certificate("relay.test").pem())
    port = node.add_listener(mode="submission", tls="starttls", certificate=pem, key=pem)
    node.settings["relay"]["max_messages_per_user_per_hour"] = 1
    node.settings["account"] = [{"name": "network", "networks": [LOOPBACK]}]
    rig.start()
    key = new_account(node, "shop", max_queued_messages=5)
    operator = node.ask("key create anna --role admin")

    def session() -> Client:
        client = rig.enter_context(Client(port))
        client.start_tls()
        return client

    for mechanism in (sasl.plain, sasl.login, sasl.scram):
        with rig.case(mechanism.__name__):
            if mechanism is sasl.scram:
                # Only users make the node offer it.
                node.command("user", "add", "jo", "--cluster", content=f"{PASSWORD}\n")
            rig.equal("a wrong secret", mechanism(session(), key["id"], "x" * 40).code, 535)
            rig.equal("an operator's key",
                      mechanism(session(), operator["id"], operator["secret"]).code, 535)
            mechanism(client := session(), key["id"], key["secret"]).must_be(235)
            rig.deliver(client)
    rig.equal("the accounts", {one["account"] for one in node.events(event="accepted")}, {"shop"})
    rig.wait_until_empty()
    node.ask("account pause shop")
    for _ in range(5):
        rig.accepted(client.submit(MESSAGE, "held@far.test"))
    rig.begins(client.submit(MESSAGE, "x@far.test"), "MAIL: 452 4.3.1")
    second = node.ask("key create second --role send --account shop")
    sasl.plain(kept := session(), second["id"], second["secret"]).must_be(235)
    node.ask(f"key revoke {key['id']}")
    rig.begins(client.submit(MESSAGE, "x@far.test"), "MAIL: 421")
    rig.equal("a revoked key", sasl.plain(session(), key["id"], key["secret"]).code, 535)
    node.ask("account delete shop --drop-mail --yes")
    rig.begins(kept.submit(MESSAGE, "x@far.test"), "MAIL: 421")


def test_deletion(rig: AccountRig) -> None:
    node = rig.relay
    node.settings["account_webhooks"] = {"allow": [LOOPBACK]}
    rig.start()
    key, other = new_account(node, "shop"), new_account(node, "shop2", "other.test")
    for one in (key, other):
        rig.equal("a suppression", use(
            one, node, "/v1/suppressions/add", {"addresses": ["gone@far.test"]}).status, 200)
        rig.check("a webhook", use(
            one, node, "/v1/webhooks", {"url": f"http://{LOOPBACK}:{free_port()}/"}).status < 300)
    node.ask("account pause shop")
    queue_id = send(key, node, "secret@far.test").id
    rig.refused(node.request("/v1/accounts/shop", method="DELETE"), 409, "drop_mail")
    rig.equal("its key meanwhile", use(key, node, "/v1/account").status, 200)
    rig.equal("the state", node.ask(
        "account delete shop --drop-mail --yes --no-keep-suppressions")["state"], "deleted")
    rig.equal("its key", use(key, node, "/v1/account").status, 401)
    rig.equal("the queue", node.get("/v1/queue")["total"], 0)
    node.restart()
    post(node, "/v1/accounts", {"name": "shop"})
    new = post(node, "/v1/keys", {"name": "new", "role": "manage", "account": "shop"})
    rig.equal("the former key", use(key, node, "/v1/account").status, 401)
    rig.equal("the new account", use(new, node, "/v1/account").json["state"], "active")
    for path, word in (("/v1/events", "secret@"), (f"/v1/trace?q={queue_id}", "secret@"),
                       ("/v1/queue", "secret@"), ("/v1/domains", SENDER_DOMAIN),
                       ("/v1/suppressions", "gone@"), ("/v1/webhooks", LOOPBACK),
                       ("/v1/keys", key["id"])):
        answer = use(new, node, path)
        rig.check(f"nothing in {path}", answer.status == 200 and word not in answer.text,
                  (answer.status, answer.text))
    for path, word in (("/v1/domains", "other.test"), ("/v1/suppressions", "gone@"),
                       ("/v1/webhooks", LOOPBACK)):
        rig.check(f"the other account's {path}", word in use(other, node, path).text)


def test_restore(rig: AccountRig) -> None:
    node = rig.relay
    rig.start()
    key = new_account(node, "shop", rate="100/s")
    node.ask("account pause shop --reason Unpaid")
    send(key, node, to := rig.recipient())
    before, backup = node.ask("account show shop"), str(rig.folder / "backup")
    node.command("backup", "save", backup)
    node.command("seal", "export", seal := str(rig.folder / "seal"))
    node.stop()
    node.data.rename(rig.folder / "former")
    ended = locally(node, "backup", "restore", backup, "--yes", "--seal-key", seal)
    rig.equal(f"the restore ({ended.stderr})", ended.returncode, 0)
    node.start()
    rig.equal("the account", node.ask("account show shop"), before)
    node.ask("queue release --all --yes")
    rig.check("the pause", "Unpaid" in node.held()[to])
    node.ask("account resume shop")
    rig.arrived(to)


@pytest.mark.measurement
def test_fairness(rig: AccountRig) -> None:
    def slowly(stage: str, _session: Session) -> None:
        if stage == "dot":
            time.sleep(0.05)

    node, backlog = rig.relay, rig.options.backlog
    node.settings["relay"]["max_queued_messages"] = 2 * backlog
    node.settings["node"]["log"] = "notice"
    rig.host.script = slowly
    rig.start()
    news = new_account(node, "news", "news.test", max_queued_messages=backlog)
    shop = new_account(node, "shop")
    node.ask("account pause news")

    def batch(start: int) -> None:
        count = min(1000, backlog - start)
        messages = [mail(news, f"r{start + n}@far.test") for n in range(count)]
        answer = use(news, node, "/v1/messages/batch", {"messages": messages})
        if answer.status != 202:
            raise Failure(f"a batch: {answer.status} {answer.text[:300]}")

    with ThreadPoolExecutor(2) as pool:
        list(pool.map(batch, range(0, backlog, 1000)))
    rig.equal("the backlog", node.ask("account show news")["queued_messages"], backlog)
    node.ask("account resume news")
    wait_for("the newsletter", lambda: len(rig.host.mails) > 100)
    waits = []
    for number in range(10):
        start = time.monotonic()
        send(shop, node, to := f"reset{number}@far.test")
        waits.append(rig.host.mail_for(to).time - start)
    start = time.monotonic()
    left = post(node, "/v1/accounts/news/pause", {})["queued_messages"]
    rig.figures.append(f"behind {left} messages at the same site: at most {max(waits):.2f} s; "
                       f"their pause takes {time.monotonic() - start:.3f} s")
    rig.check("a backlog", left > backlog // 2, left)
    rig.check("an attempt within 2 s", max(waits) < 2, waits)
    node.kill()
    rig.expect_mail(*(f"r{number}@far.test" for number in range(backlog)))


@pytest.mark.measurement
def test_cost(rig: AccountRig) -> None:
    """A node with ten accounts and one with many take turns, so that drift hits both alike."""
    total = rig.options.accounts
    few, many = rig.relay, rig.add_relay("many")
    for node in (few, many):
        node.settings["account_webhooks"] = {"allow": [LOOPBACK]}
        node.settings["node"]["log"] = "notice"
    rig.expect_mail("x@far.test")
    rig.host.keeps_records = False
    rig.start()
    # No event passes the filter, so that the webhooks' requests do not count.
    hook = {"url": f"http://{LOOPBACK}:{free_port()}/", "events": ["expired"]}
    signers = list(many_keys.keys(total))

    def create(node: Node, number: int) -> Table:
        private, record = signers[number]
        # Without its record, a new domain is looked up every few seconds.
        rig.dns.put(f"s._domainkey.c{number}.test", "TXT", record)
        own = {"selector": "s", "private_key": private}
        key = new_account(node, f"c{number}", f"c{number}.test", own)
        rig.check("a webhook", use(key, node, "/v1/webhooks", hook).status < 300)
        return key

    def burst(node: Node, numbers: range) -> float:
        before, own = node.cpu_seconds(), keys[node.name]
        statuses = set(pool.map(
            lambda n: send(own[n % len(own)], node, "x@far.test").status, numbers))
        rig.equal("the answers", statuses, {202})
        rig.wait_until_empty()
        return node.cpu_seconds() - before

    def one_round() -> tuple[float, float]:
        """The CPU seconds of both nodes, while each of the many accounts sends one message."""
        bursts = [[burst(node, range(total)[start:start + 500]) for node in (few, many)]
                  for start in range(0, total, 500)]
        a, b = map(sum, zip(*bursts, strict=True))
        rig.figures.append(f"ms a message: {a * 1000 / total:.3f} with 10 accounts, "
                           f"{b * 1000 / total:.3f} with {total}; {b / a:.3f} times")
        return a, b

    with ThreadPoolExecutor(8) as pool:
        keys = {node.name: list(pool.map(functools.partial(create, node), range(count)))
                for node, count in ((few, 10), (many, total))}
        # In the first round, each signing key is unsealed and parsed.
        _, (a, b), (d, c), *_ = (one_round() for _ in range(6))
    rig.check("at most 10 % more", b + c <= 1.1 * (a + d), (b + c) / (a + d))
