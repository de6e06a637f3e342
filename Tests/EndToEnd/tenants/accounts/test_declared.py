"""Checks that `[[account]]` and `account create` make the same kind of account."""

import subprocess

from kit.application import Application
from kit.node import Node, Table, toml
from kit.rig import Rig
from kit.smtp_client import Client, Reply
from kit.system import wait_for
from releases.archives import unpack

OFFICE, PLANT = "127.0.0.7", "127.0.0.8"


class DeclaringRig(Rig):
    def configure(self, relay: Node) -> None:
        relay.add_api()
        relay.settings["relay"]["allow"] += [OFFICE, PLANT]

    def apply(self, *accounts: Table, options: str = "--yes") -> subprocess.CompletedProcess[str]:
        settings = {"account": list(accounts)} if accounts else {"delivery": {"expire": "4d"}}
        (file := self.folder / "cluster.toml").write_text(toml(settings))
        ended = self.relay.run("config", "apply", str(file), options)
        # The warnings are a part of the difference.
        ended.stderr += ended.stdout
        return ended

    def offer(self, client: str, sender: str = "a@bank.test", to: str = "") -> Reply:
        with Client(self.relay.port, client) as session:
            return session.offer(to or self.recipient(), sender=sender)

    def send(self, client: str, sender: str = "a@shop.test") -> str:
        """Returns the recipient."""
        content = f"From: {sender}\r\nSubject: Hello\r\n\r\nHello.\r\n".encode()
        with Client(self.relay.port, client) as session:
            self.accepted(session.submit(content, to := self.recipient(), sender=sender))
        return to


def post(app: Application, sender: str, to: str) -> int:
    mail = {"from": sender, "to": [to], "subject": "Hello", "text": "Hello."}
    return app.request("/v1/messages", mail).status


def test_both_ways_give_the_same_account(rig: DeclaringRig) -> None:
    node = rig.relay
    rig.start()
    stated = {"rate": "5/m", "max_queued_bytes": "5MB", "keep_content": "3650d",
              "keep_content_bytes": "1GB", "reports": "events", "stream": "bulk"}
    for kind, clients in (("customer", {}), ("own", {"from": "a.test"})):
        options = stated | clients
        table = options | {name: [value] for name, value in clients.items()}
        rig.exits(rig.apply({"name": f"{kind}-file"} | table), 0)
        words = [f"--{name.replace('_', '-')}={value}" for name, value in options.items()]
        node.command("account", "create", f"{kind}-command", *words)
        declared, made = (node.ask(f"account show {kind}-{way}") for way in ("file", "command"))
        rig.equal("what differs", [name for name in made if made[name] != declared[name]],
                  ["name", "created", "declared"])
        rig.equal("the defaults", (made["own"], made["complaints"], made["max_queued_messages"]),
                  (True, "bulk", None) if clients else (False, "all", 100_000))
    rig.exits(node.call("account create own-command"), 65, "exists")
    rig.exits(node.call("account update customer-command --from a.test"), 65, "verified domains")
    changed = node.ask("account update customer-command --users al")
    rig.equal("a customer with users", changed["own"], False)


def test_a_file_decides_only_the_options(rig: DeclaringRig) -> None:
    rig.cluster()
    rig.start()
    node, other = rig.relay, rig.relays[1]
    node.command("account", "create", "made", "--rate", "7/m")
    shop = {"name": "shop", "rate": "5/m"}
    rig.exits(rig.apply(shop, options="--dry-run"), 0)
    rig.equal("the account after a dry run", node.call("account show shop").returncode, 66)
    rig.exits(rig.apply(shop), 0)
    declared = node.get("/v1/config")["version"]
    rig.equal("the rate at another node", other.get("/v1/accounts/shop")["rate"], "5/m")
    entries = len(node.get("/v1/audit")["entries"])
    rig.exits(rig.apply(shop), 0)
    rig.equal("the audit log after a second run", len(node.get("/v1/audit")["entries"]), entries)
    for line in ("update shop --rate 9/m", "delete shop --yes", "create shop"):
        rig.exits(other.call(f"account {line}"), 77, "shop is declared in")
    rig.exits(other.call("account update shop --rate 5/m"), 0)
    other.command("account", "pause", "shop")
    rig.exits(rig.apply({"name": "shop"}), 0)
    rig.equal("the rate without its line", node.ask("account show shop")["rate"], None)
    node.command("config", "rollback", str(declared), "--yes")
    shown = node.ask("account show shop")
    rig.equal("the account after a rollback", (shown["rate"], shown["state"]), ("5/m", "paused"))
    rig.equal("the account of a command", node.ask("account show made")["rate"], "7/m")
    rig.exits(rig.apply(shop, {"name": "made"}), 0, "made exists", 'loses rate = "7/m"')
    rig.equal("that account once it is declared", node.ask("account show made")["rate"], None)


def test_a_removal_ends_access_and_deletes_nothing(rig: DeclaringRig) -> None:
    node = rig.relay
    rig.start()
    app = rig.customer("shop")
    shop = {"name": "shop", "own": False, "networks": [OFFICE]}
    rig.exits(rig.apply(shop), 0)
    rig.begins(rig.offer(OFFICE), "MAIL: 550 5.7.1")
    node.command("suppress", "add", "left@far.test", "--account", "shop")
    rig.exits(rig.apply({"name": "shop"}), 0, OFFICE, "unrestricted")
    node.command("account", "pause", "shop")
    rig.equal("the key's mail", post(app, "a@shop.test", queued := rig.recipient()), 202)
    rig.exits(rig.apply({"name": "other"}), 0, "shop is disabled")
    rig.equal("the key", app.request("/v1/account").status, 401)
    rig.equal("the state", node.ask("account show shop")["state"], "disabled")
    rig.begins(rig.offer(OFFICE), "RCPT: 250")
    rig.exits(node.call("account create shop"), 65, "delete shop")
    node.command("account", "resume", "shop")
    for state, names in (("disabled", ["shop"]), ("active", ["other"]), ("paused", [])):
        listed = node.ask(f"account list --state {state}")["accounts"]
        rig.equal(f"the {state} accounts", [one["name"] for one in listed], names)
    rig.check("a signature", rig.arrived(queued).values("DKIM-Signature"))
    rig.exits(rig.apply(shop), 78, "update shop --enable", "account delete shop")
    rig.equal("the key after that refusal", app.request("/v1/account").status, 401)
    node.command("account", "update", "shop", "--enable")
    rig.exits(rig.apply(shop), 0)
    rig.equal("the key once it is declared again", app.request("/v1/account").status, 200)
    rig.begins(rig.offer(OFFICE, "a@shop.test", "left@far.test"), "RCPT: 550")
    rig.exits(rig.apply({"name": "shop"}), 0)
    rig.exits(rig.apply(), 0)
    node.command("account", "update", "shop", "--enable", "--networks", OFFICE)
    rig.exits(rig.apply({"name": "third"}), 0)
    rig.equal("the key once commands have the account", app.request("/v1/account").status, 200)
    rig.begins(rig.offer(OFFICE), "MAIL: 550 5.7.1")


def test_an_own_account_has_a_key_a_quota_and_a_pause(rig: DeclaringRig) -> None:
    node = rig.relay
    node.settings["copy"] = [{"bcc": ["archive@far.test"]}]
    rig.expect_mail("archive@far.test")
    rig.start()
    rig.exits(rig.apply({"name": "app", "own": True, "networks": [OFFICE],
                         "max_queued_messages": 2}), 0)
    node.command("account", "pause", "app")
    held = [rig.send(OFFICE, "a@bank.test") for _ in range(2)]
    rig.begins(rig.offer(OFFICE), "MAIL: 452 4.3.1")
    rig.check("a pause of both", set(held) <= set(node.held()), node.held())
    node.command("account", "resume", "app")
    rig.equal("signatures", [rig.arrived(to).values("DKIM-Signature") for to in held], [[], []])
    rig.wait_until_empty()
    app = Application(node, "app")
    rig.equal("a key's mail from any domain", post(app, "a@bank.test", rig.recipient()), 403)
    app.vouch_for("app.test")
    rig.equal("a key's mail from its domain", post(app, "a@app.test", to := rig.recipient()), 202)
    for recipient in (to, rig.send(OFFICE, "a@app.test")):
        rig.contains("the signature", "".join(rig.arrived(recipient).values("DKIM-Signature")),
                     "d=app.test")
    rig.deliver(node.port)
    seen = {event["to"] for event in app.get("/v1/events")["events"]}
    rig.check("only its own recipients", {*held, to} <= seen and len(seen - {None, ""}) == 4, seen)


def test_only_an_admin_sets_conditions_and_commands_come_first(rig: DeclaringRig) -> None:
    node = rig.relay
    rig.start()
    rig.exits(rig.apply({"name": "office", "networks": [OFFICE], "from": ["office.test"]},
                        {"name": "rest", "networks": ["127.0.0.0/8"], "from": ["rest.test"]}), 0)
    keys = {role: node.ask(f"key create {role} --role {role}") for role in ("platform", "operate")}
    node.command("account", "create", "shop", "--platform", "platform")
    for key in keys.values():
        for body in ({"networks": [PLANT]}, {"users": ["jo"]}, {"from": ["a.test"]}, {"own": True}):
            answer = node.request("/v1/accounts/shop", body,
                                  {"Authorization": f"Bearer {key['token']}"}, "PATCH")
            rig.refused(answer, 403, next(iter(body)))
    rig.contains("the refusal", str(rig.offer(OFFICE)), "account office")
    rig.contains("the refusal", str(rig.offer(PLANT)), "account rest")
    node.command("account", "update", "shop", "--networks", PLANT)
    rig.contains("the refusal", str(rig.offer(PLANT)), "not verified for account shop")
    trial = node.offline("check", "relay", "--from", PLANT, "a@bank.test", "x@far.test")
    rig.contains("check relay", trial.stdout, "account shop", "not verified")
    rig.exits(node.call("account delete shop --yes"), 64, PLANT, "from shop to rest")


def test_no_customer_inherits_from_another(rig: DeclaringRig) -> None:
    node = rig.relay
    rig.start()

    def listed() -> list[str]:
        rows = node.get("/v1/suppressions?account=shop")["suppressions"]
        return [row["address"] for row in rows]

    for keeps in (True, False):
        node.command("account", "create", "shop")
        node.command("suppress", "add", "left@far.test", "--account", "shop")
        node.command("account", "delete", "shop", "--keep-suppressions", "--yes")
        rig.exits(rig.apply({"name": "shop"}), 78, "keep_suppressions")
        rig.exits(rig.apply({"name": "shop", "keep_suppressions": keeps}), 0)
        wait_for("the row", lambda: node.call("account resume shop").returncode == 0)
        rig.equal("the list", listed(), ["left@far.test"] if keeps else [])
        rig.exits(rig.apply(), 0)
        node.command("account", "delete", "shop", "--no-keep-suppressions", "--yes")
    with rig.case("a removed own account keeps its name"):
        rig.exits(rig.apply({"name": "shop", "own": True}), 0)
        rig.exits(rig.apply(), 0)
        rig.exits(node.call("account create shop"), 65, "account delete shop")
        node.command("account", "delete", "shop", "--yes")
    with rig.case("an own account takes a customer's list over only on request"):
        node.command("account", "create", "shop")
        node.command("suppress", "add", "left@far.test", "--account", "shop")
        node.command("account", "delete", "shop", "--keep-suppressions", "--yes")
        rig.exits(rig.apply({"name": "shop", "own": True}), 78, "keep_suppressions")
        rig.exits(rig.apply({"name": "shop", "own": True, "keep_suppressions": True}), 0)
        rig.equal("the own account's list", listed(), ["left@far.test"])


def test_an_account_without_a_row_gets_one(rig: DeclaringRig) -> None:
    """In the archive, the accounts app and gone of the settings file have mail on hold.

    The account app also has a delivered message and a suppressed address.
    """
    node = rig.relay
    rig.leaves_mail_queued = True
    facts = unpack(rig, "0.6.0-node")
    first, queued = facts["app"]["delivered"], facts["app"]["queued"]
    node.settings["account"] = [
        {"name": "app", "networks": [OFFICE], "from": ["app.test"], "content_size": "1GB"}]
    rig.start()
    rig.begins(rig.offer(OFFICE), "MAIL: 550 5.7.1")
    rig.exits(node.call("account create gone"), 75, "mail of a former account")
    after = node.ask("account pause app")
    rig.equal("its values", [after[name] for name in (
        "complaints", "max_queued_messages", "keep_content_bytes")], ["bulk", None, 10**9])
    node.command("queue", "release", "--account", "app", "--yes")
    rig.contains("the mail from before", node.held()[queued], "Account app is paused")
    node.command("account", "resume", "app")
    rig.arrived(queued)
    rig.check("its history", first in {event["to"] for event in node.events(account="app")})
    rig.contains("its list", node.command("suppress", "list", "--account", "app"), "left@far.test")
    rig.equal("what its key sees of the earlier mail", [
        event for event in Application(node, "app").get("/v1/events")["events"]
        if event["to"] == first], [])
