"""An empty list, an addition or a rollback must not lift a restriction or undo a renewal."""

import ssl
import subprocess
import tomllib

from kit.certificates import Certificate
from kit.node import Node, Table, toml
from kit.smtp_client import Client
from kit.system import LOOPBACK, PATIENCE_SECONDS, free_port, wait_for, write_secret
from operators.settings.settings_rig import SettingsRig, apply, route, version
from releases.archives import unpack

DISCARD = {"domains": ["a.test"], "via": "discard"}
# A valid table of each section, and its conditions that must not be empty.
CONDITIONS: list[tuple[str, Table, str]] = [
    ("route", DISCARD, "to from accounts users tags to_file from_file to_table"),
    ("route", {"from": ["*@a.test"], "via": "discard"}, "domains"),
    ("copy", {"bcc": ["archive@a.test"]}, "from to to_file"),
    ("rewrite", {"from": "*@*", "to": "relay@a.test"}, "clients"),
    ("access", {"do": "accept"}, "clients users from to ways_in listeners clients_table"),
    ("access", {"to": ["ann@a.test"], "do": "refuse"}, "from"),
    ("account", {"name": "shop", "networks": ["10.0.0.0/8"]}, "from")]


def check_config(program: str, node: Node) -> subprocess.CompletedProcess[str]:
    return subprocess.run([program, "check", "config", "--config", str(node.path)], text=True,
                          capture_output=True, timeout=PATIENCE_SECONDS)


def add(node: Node, settings: Table) -> None:
    node.command("config", "add", "-", content=toml(settings))


def stored(node: Node) -> Table:
    return tomllib.loads(node.command("config", "show"))


def test_empty_conditions(rig: SettingsRig) -> None:
    node = rig.relay
    rig.start()
    for section, table, keys in CONDITIONS:
        for key in keys.split():
            settings = {section: [table | {key: "" if key.endswith(("_file", "_table")) else []}]}
            node.path.write_text(toml(node.settings | settings))
            in_file = check_config(rig.program, node)
            node.path.write_text(toml(node.settings))
            added = node.run("config", "add", "-", "--force", "--dry-run", content=toml(settings))
            for ended in in_file, added:
                rig.check(f"a refusal of {settings}", ended.returncode == 78
                          and f"{section}.{key} is empty" in ended.stderr, ended)
    names = write_secret(rig.folder / "names", b"ann@a.test\n")
    add(node, {"route": [DISCARD | {"to": [], "to_file": names}]})
    add(node, {"copy": [{"bcc": ["archive@a.test"], "to": ["ann@a.test"], "to_file": ""}]})


def test_a_stored_empty_condition(rig: SettingsRig) -> None:
    """Version 2 of the archive discards mail for void.test, with `to = []` and `accounts = []`."""
    node = rig.relay
    rig.leaves_mail_queued = True
    unpack(rig, "0.6.0-node")
    rig.start()
    node.send(to := rig.recipient("void.test"))
    [attempt] = wait_for("the attempt", lambda: node.attempts(to))
    rig.equal("the result", attempt["result"], "discarded")
    assert "route.accounts is empty" in node.run("doctor").stdout
    node.command("config", "set", "delivery.expire", "3d")
    node.command("config", "unset", "route.to")
    assert node.run("config", "rollback", "2", "--yes").returncode == 78
    node.command("config", "rollback", "2", "--yes", "--force")


def test_an_added_account_takes_no_user(rig: SettingsRig) -> None:
    node = rig.relay
    port = node.add_submission()
    node.add_user("shop-a", "a long password")
    rig.start()
    for account in (
            {"name": "shop-a", "users": ["shop-a"], "from": ["shop-a.test"]},
            {"name": "rest", "networks": ["0.0.0.0/0", "::/0"], "from": ["other.test"]},
            {"name": "shop-b", "users": ["shop-b"], "networks": ["127.0.0.0/8"]},
            {"name": "printer", "networks": ["10.0.0.7"]},
            {"name": "shop-a", "users": ["shop-a-staging"]}):
        add(node, {"account": [account]})
        with Client(port) as client:
            client.sign_in("shop-a", "a long password")
            rig.equal(f"after {account}", client.offer(sender="ceo@other.test").code, 550)
    rig.equal("the order", [account["name"] for account in stored(node)["account"]],
              ["shop-a", "shop-b", "printer", "rest"])


def test_an_added_route_lifts_no_restriction(rig: SettingsRig) -> None:
    node = rig.relay
    rig.start()
    plain, verified = {"via": "smtp://plain.test"}, {"via": "smtp://safe.test", "tls": "verify"}
    partner, shop = {"domains": ["partner.test"]}, {"from": ["*@shop.test"]}
    for old, new, is_first in (
            (partner | verified, shop | plain, False),
            (partner | plain, shop | verified, False),
            (partner | verified, {"to": ["/^ticket-/"]} | plain, False),
            (shop | verified, partner | plain, False),
            (shop | {"via": "refuse"}, partner | plain, False),
            ({"tags": ["trial"], "via": "discard"}, {"tags": ["spring"]} | plain, False),
            (shop | verified, partner | verified, True),
            (partner | verified, shop | {"via": "refuse"}, True),
            (partner | verified, {"to": ["fax@partner.test"]} | plain, True),
            ({"domains": ["*"]} | verified, shop | plain, True)):
        apply(node, {"route": [old]})
        add(node, {"route": [new]})
        rig.equal(f"the place of {new} beside {old}", stored(node)["route"].index(new),
                  0 if is_first else 1)


def test_a_catch_all_follows_all_narrower_rules(rig: SettingsRig) -> None:
    node = rig.relay
    rig.start()
    # An unrelated rule stands between the narrower ones.
    names = ["ann@a.test", "bob@a.test", "cy@b.test", "dan@a.test"]
    aliases = [{"match": name, "to": ["desk@far.test"]} for name in names]
    routes = [{"to": [name], "via": "smtp://one.test"} for name in names]
    for section, narrow, wide in (
            ("alias", aliases, {"match": "*@a.test", "to": ["rest@far.test"]}),
            ("route", routes, {"domains": ["a.test"], "via": "smtp://two.test"}),
            ("route", routes, {"domains": ["*"], "via": "smtp://two.test"}),
            ("access", [{"from": [name], "do": "accept"} for name in names],
             {"from": ["*@a.test"], "do": "refuse"}),
            ("rewrite", [{"from": name, "to": "desk@far.test"} for name in names],
             {"from": "*@*", "to": "rest@far.test"})):
        apply(node, {section: narrow})
        add(node, {section: [wide]})
        tables = stored(node)[section]
        rig.equal(f"the place of {wide}", (tables.index(wide), len(tables)), (4, 5))


def test_restricting_lists_grow(rig: SettingsRig) -> None:
    node = rig.relay
    del node.settings["filter"]
    listeners = [f"{LOOPBACK}:{port}" for port in (node.port, node.add_listener())]
    rig.start()
    networks, providers = ["203.0.113.0/24", "198.51.100.0/24"], ["yahoo", "outlook"]
    for network, provider, listener in zip(networks, providers, listeners, strict=True):
        add(node, {"account_webhooks": {"deny": [network]},
                   "brake": {"reporting_providers": [provider]},
                   "filter": [{"name": "spam", "address": f"unix:{rig.folder}/milter",
                               "listeners": [listener]}]})
    settings = stored(node)
    rig.equal("the denied networks", settings["account_webhooks"]["deny"], networks)
    rig.equal("the providers", settings["brake"]["reporting_providers"], providers)
    rig.equal("the filter's listeners", settings["filter"][0]["listeners"], listeners)


def test_a_rollback_keeps_renewed_files(rig: SettingsRig) -> None:
    rig.host.extensions = ("AUTH PLAIN",)
    node = rig.relay
    rig.start()
    old, new = Certificate("relay.test", is_expired=True).pem(), Certificate("relay.test").pem()
    port = free_port()
    del node.settings["listener"]
    listener = {"listener": [{"address": f"{LOOPBACK}:{port}", "tls": "starttls",
                              "certificate": "/tls.pem", "key": "/tls.pem"}]}

    def store(pem: bytes, password: bytes, user: str = "shop", **more: Table) -> int:
        apply(node, listener | route(rig.host, user=user, password_file="/password") | more,
              {"/tls.pem": pem, "/password": password})
        return version(node)

    def after_rollback(number: int, *options: str) -> tuple[bytes, str]:
        node.command("config", "rollback", str(number), "--yes", *options)
        with Client(port) as client:
            client.start_tls()
            served = ssl.DER_cert_to_PEM_cert(client.tls.getpeercert(True) or b"").encode()
            mail = rig.deliver(client)
        return new if served in new else old, mail.session.login

    first = store(old, b"first")
    node.reload()
    store(old, b"first", delivery={"expire": "3d"})
    store(new, b"second", delivery={"expire": "3d"})
    for _ in range(2):
        assert after_rollback(first) == (new, "shop:second")
        assert "delivery" not in stored(node)
    with rig.case("a password for another login is no renewal"):
        before = version(node)
        store(new, b"third", user="other")
        assert after_rollback(before) == (new, "shop:second")
    with rig.case("a wrong renewal can be undone"):
        assert after_rollback(store(new, b"mistyped") - 1) == (new, "shop:second")
    assert after_rollback(first, "--force") == (old, "shop:first")
