"""Nothing moves to another account, or to no account, as a side effect of a change."""

from kit import releases
from kit.messages import USER
from kit.node import Node, Table
from kit.smtp_client import Client, Reply
from kit.system import wait_for, write_secret
from tenants.declarations.declared_rig import DeclaredRig, id_of
from tenants.feedback.marks_rig import MarksRig, link

OFFICE = "127.0.0.7"
CAFE = {"name": "cafe", "own": False}


class OwnersRig(DeclaredRig):
    def configure(self, relay: Node) -> None:
        relay.settings["relay"]["allow"] += [OFFICE]
        self.submission = relay.add_submission()

    def offer(self, sender: str = "boss@operator.test") -> Reply:
        """As the signed-in user, from the office."""
        with Client(self.submission, OFFICE) as session:
            session.hello()
            session.sign_in()
            return session.offer(self.recipient(), sender=sender)

    def refuses(self, settings: Table, *words: str) -> None:
        before = self.version()
        for options in (["--dry-run"], [], ["--force"]):
            self.exits(self.attempt(settings, *options), 78, *words)
        self.equal("the version", self.version(), before)


def domain(account: str | None) -> Table:
    return {"name": "news.test", "verified": True} | ({"account": account} if account else {})


def accounts(*names: str) -> Table:
    return {"account": [{"name": name} for name in names]}


def test_removing_an_account_frees_no_client(rig: OwnersRig) -> None:
    rig.start()
    node = rig.relay
    for option, client in (("users", USER), ("networks", OFFICE)):
        with rig.case(option):
            name = f"cafe-{option}"
            rig.apply({})
            earlier = rig.version()
            rig.apply({"account": [{"name": name, "own": False}]})
            without = rig.version()
            rig.apply({"account": [{"name": name, "own": False, option: [client]}]})
            rig.refuses({}, client, f"from {name} to no account", f"keeps {name}")
            rig.refuses({"account": [CAFE | {option: [client]}]}, f"from {name} to cafe")
            for version in (earlier, without):
                rig.exits(node.call(f"config rollback {version} --yes"), 78, client)
            rig.begins(rig.offer(), "MAIL: 550 5.7.1")
            rig.contains("the warning", rig.apply(accounts(name)), client, "unrestricted")
            rig.apply({})
            rig.begins(rig.offer(), "RCPT: 250")
            node.command("account", "update", name, "--enable", f"--{option}", client)
            rig.exits(node.call(f"account delete {name} --yes"), 64, client, f"--{option} ''")
            rig.begins(rig.offer(), "MAIL: 550 5.7.1")
            rig.exits(node.call(f"account update {name} --{option} ''"), 0, "unrestricted", client)
            node.command("account", "delete", name, "--yes")


def test_no_client_leaves_a_paused_account(rig: OwnersRig) -> None:
    rig.start()
    node = rig.relay
    rig.exits(node.run("user", "add", "jo", "--cluster", content="a long password\n"), 0)
    node.command("account", "create", "spam", "--no-own", "--users", "jo")
    rig.apply({"account": [CAFE | {"networks": ["127.0.0.0/28"]}]})
    for name in ("spam", "cafe"):
        node.command("account", "pause", name)
    rig.refuses({"account": [CAFE]}, "end its pause", "relay.allow")
    rig.exits(node.call(f"account create part --networks {OFFICE}"), 64, "end its pause")
    for line in ("update spam --users ''", "delete spam --yes"):
        rig.exits(node.call(f"account {line}"), 64, "end its pause", "user remove")
    node.command("user", "remove", "jo", "--cluster")
    node.command("account", "delete", "spam", "--yes")


def test_a_client_that_cannot_send_leaves_with_its_account(rig: OwnersRig) -> None:
    rig.start()
    node = rig.relay
    rig.exits(node.run("user", "add", "jo", "--cluster", content="a long password\n"), 0)
    cafe = {"account": [CAFE | {"users": ["Jo"], "networks": ["192.0.2.0/24"]}]}
    allowing = {"relay": {"allow": ["192.0.2.128/25"]}}
    rig.apply(cafe | allowing)
    rig.refuses({}, "the user jo")
    node.command("user", "remove", "jo", "--cluster")
    rig.refuses(allowing, "192.0.2.0/24")
    rig.contains("the warning", rig.apply({}), "cafe is disabled")
    node.command("account", "delete", "cafe", "--yes")


def test_files_pass_the_same_check(rig: OwnersRig) -> None:
    node = rig.relay
    node.settings["account"] = [CAFE | {"users": [USER]}]
    rig.start()
    wait_for("the account", lambda: node.call("account pause cafe").returncode == 0)
    del node.settings["account"]
    rig.exits(node.offline("config", "submit", "--yes"), 78, USER, "to no account")
    rig.begins(rig.offer(), "MAIL: 550 5.7.1")


def test_the_order_moves_no_client(rig: OwnersRig) -> None:
    rig.start()
    node = rig.relay
    cafe, office = CAFE | {"users": [USER]}, {"name": "office", "networks": [OFFICE]}
    rest = {"name": "rest", "networks": ["0.0.0.0/0"]}
    for order in ([cafe, office, rest], [office, rest, cafe]):
        rig.apply({"account": order})
        rig.contains("the user's account", str(rig.offer()), "account cafe")
    rig.refuses({"account": [rest, office, cafe]}, f"{OFFICE}/32 would move from office to rest")
    rig.exits(node.call(f"account create thief --users {USER}"), 64, "from cafe to thief")
    rig.exits(node.call("account create wide --networks 127.0.0.0/8"), 64, "from office to wide")
    rig.apply({"account": [rest, cafe, {"name": "office"}]})
    node.command("account", "create", "narrow", "--networks", OFFICE)
    rig.contains("the user's account", str(rig.offer()), "account cafe")


def test_a_declaration_drops_no_client(rig: OwnersRig) -> None:
    rig.start()
    rig.relay.command("account", "create", "cafe", "--no-own", "--users", USER)
    rig.refuses({"account": [CAFE]}, USER, "name it in the new [[account]]")
    rig.apply({"account": [CAFE | {"users": [USER]}]})


def test_a_hidden_network_moves_with_a_warning(rig: OwnersRig) -> None:
    rig.start()
    cafe, office = CAFE | {"networks": ["127.0.0.0/28"]}, {"name": "office", "networks": [OFFICE]}
    rig.apply({"account": [cafe, office]})
    rig.contains("the warning", rig.apply({"account": [office, cafe]}), "from cafe to office")


def test_a_key_stays_with_its_owner(rig: OwnersRig) -> None:
    rig.start()
    token, mall = rig.generate(), rig.generate()
    both = accounts("news", "newsletter")
    rig.apply(both | {"key": [rig.key("app", token, "send", account="news"),
                              rig.key("mall", mall, "platform")]})
    moved = {"key": [rig.key("app", token, "send", account="newsletter")]}
    rig.refuses(accounts("newsletter") | moved, id_of(token), "news to newsletter", "new token")
    rig.refuses(both | {"key": [rig.key("app", token, "send")]}, "from news to no account")
    rig.refuses(both | {"key": [rig.key("fair", mall, "platform")]}, "to platform:fair")
    rig.apply(both)
    rig.refuses(both | moved, "from news to newsletter")


def test_a_domain_moves_only_from_an_account_that_stays(rig: OwnersRig) -> None:
    rig.start()
    node = rig.relay
    both = accounts("news", "newsletter")
    rig.apply(both | {"domain": [domain("news")]})
    first = rig.version()
    rig.refuses(accounts("newsletter") | {"domain": [domain("newsletter")]},
                "news.test would move from news to newsletter", "unsubscribes")
    rig.refuses(both | {"domain": [domain(None)]}, "from news to no account")
    rig.contains("the warning", rig.apply(both | {"domain": [domain("newsletter")]}),
                 "suppress export --account news")
    rig.exits(node.call(f"config rollback {first} --yes"), 78, "from newsletter to news")
    with rig.case("a rename in two changes"):
        rig.apply(accounts("other"))
        node.command("account", "delete", "news", "--yes")
        renamed = accounts("other") | {"domain": [domain("other")]}
        rig.refuses(renamed, "from newsletter to other", "newsletter --enable")
        node.command("account", "delete", "newsletter", "--yes")
        rig.apply(renamed)
    with rig.case("a domain that several accounts share"):
        rig.apply(accounts("other", "a") | {"domain": [domain("other"), domain("a")]})
        rig.apply(accounts("other", "b") | {"domain": [domain("other"), domain("b")]})


def test_a_webhook_does_not_follow_a_rename(rig: OwnersRig) -> None:
    rig.start()
    secret = write_secret(rig.folder / "secret", b"whsec_" + b"A" * 44)
    hook = {"name": "events", "url": "https://news.test/hooks", "secret_file": secret}
    rig.apply(accounts("news") | {"webhook": [hook | {"account": "news"}]})
    rig.refuses(accounts("shop") | {"webhook": [hook | {"account": "shop"}]},
                "the webhook events would move from news to shop")


def test_clients_with_a_domain_are_a_customer(rig: OwnersRig) -> None:
    rig.start()
    node = rig.relay
    cafe = {"name": "cafe", "users": [USER]}
    rig.apply({"account": [cafe], "domain": [domain("cafe")]})
    rig.begins(rig.offer(), "MAIL: 550 5.7.1")
    rig.begins(rig.offer("a@news.test"), "RCPT: 250")
    rig.apply({"account": [cafe]})
    rig.begins(rig.offer(), "MAIL: 550 5.7.1")
    rig.apply({"account": [cafe | {"own": True}], "domain": [domain("cafe")]})
    own = rig.version()
    rig.begins(rig.offer(), "RCPT: 250")
    rig.apply({"account": [cafe], "domain": [domain("cafe")]})
    rig.begins(rig.offer(), "RCPT: 250")
    rig.apply({"account": [cafe | {"own": False}], "domain": [domain("cafe")]})
    rig.exits(node.call(f"config rollback {own} --yes"), 78, "would get own = true")
    rig.begins(rig.offer(), "MAIL: 550 5.7.1")


def test_a_first_domain_needs_a_stated_kind(rig: OwnersRig) -> None:
    rig.start()
    node = rig.relay
    office = {"name": "office", "networks": [OFFICE]}
    rig.apply({"account": [office]})
    rig.refuses({"account": [office], "domain": [domain("office")]}, "own = false")
    rig.apply({"account": [office | {"from": ["a.test"]}], "domain": [domain("office")]})
    rig.refuses({"account": [office], "domain": [domain("office")]}, "own = false")
    rig.apply({"account": [office | {"own": True}], "domain": [domain("office")]})
    node.command("account", "create", "cafe", "--users", USER)
    rig.exits(node.call("domain add cafe.test --account cafe"), 65, "--no-own")
    node.command("account", "update", "cafe", "--no-own")
    rig.exits(node.call("domain add cafe.test --account cafe"), 0)
    rig.begins(rig.offer(), "MAIL: 550 5.7.1")
    node.command("account", "create", "shop", "--users", "shop", "--from", "shop.test")
    node.command("domain", "add", "shop.test", "--account", "shop")
    rig.exits(node.call("account update shop --from ''"), 65, "--no-own")
    node.command("account", "create", "app", "--users", "app", "--own")
    rig.exits(node.call("domain add app.test --account app"), 0)


def test_an_upgrade_keeps_each_kind(rig: OwnersRig) -> None:
    node = rig.relay
    node.program = releases.program("0.7.0")
    rig.start()
    old = {"account": [{"name": "app", "users": [USER]}], "domain": [domain("app")]}
    rig.apply(old)
    node.stop()
    node.program = rig.program
    node.start()
    new = {"account": [*old["account"], {"name": "cafe", "users": ["jo"]}],
           "domain": [domain("app"), domain("cafe")]}
    rig.begins(rig.offer(), "RCPT: 250")
    rig.refuses(new, "account cafe", "state own")
    node.command("cluster", "finalize", "--yes")
    rig.apply(new)
    rig.equal("the kinds", [node.ask(f"account show {name}")["own"] for name in ("app", "cafe")],
              [True, False])
    rig.begins(rig.offer(), "RCPT: 250")


def test_a_new_node_takes_the_kind_from_its_file(rig: OwnersRig) -> None:
    rig.relay.settings |= {"account": [{"name": "cafe", "users": [USER]}],
                           "domain": [domain("cafe")]}
    rig.start()
    rig.check("an early refusal", rig.offer().code >= 400)
    wait_for("the customer's domain", lambda: rig.offer("a@news.test").code == 250)
    rig.begins(rig.offer(), "MAIL: 550 5.7.1")


def test_a_change_of_kind_keeps_keys_pauses_and_links(rig: MarksRig) -> None:
    rig.cluster()
    rig.start()
    node, app = rig.relay, rig.customer()
    readers = [rig.reader() for _ in range(2)]
    links = [link(rig.send(app, reader, list="weekly")) for reader in readers]
    node.command("account", "pause", "shop")
    rig.post(app, held := rig.reader())
    rig.exits(node.call("account update shop --own"), 75, "no queued mail")
    node.command("account", "resume", "shop")
    rig.arrived(held)
    for option, reader, url in zip(("--own", "--no-own"), readers, links, strict=True):
        rig.wait_until_empty()
        node.command("account", "pause", "shop")
        changed = node.ask(f"account update shop {option}")
        rig.equal("the account", (changed["own"], changed["state"]), (option == "--own", "paused"))
        node.command("account", "resume", "shop")
        rig.click(url)
        rig.check("that the earlier link works", rig.is_stopped(app, reader, list="weekly"))
        rig.check("a signature", rig.signed(rig.send(app, later := rig.reader())))
        wait_for("the key's event", lambda to=later: to in str(app.get("/v1/events")))
