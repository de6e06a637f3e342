"""A change must not cancel the settings that already work."""

import tomllib

from kit.guide_examples import examples
from kit.node import toml
from kit.smtp_client import Client
from operators.settings.settings_rig import SettingsRig, apply, route

STRANGER = "127.0.0.9"


def test_an_addition_stops_a_domain(rig: SettingsRig) -> None:
    node = rig.relay
    del node.settings["relay"]["domains"]
    rig.start()
    apply(node, route(rig.host) | {"relay": {"domains": ["own.test"]}})
    mailman = tomllib.loads(next(text for _, text in examples(rig.folder) if "[[table]]" in text))
    for table in mailman.pop("table"):
        node.command("table", "load", table["name"], table["file"])
    for text, code in (
            ('relay.recipient_tables = ["lists"]', 78),
            ('route = [{incoming = true, via = "mx"}]', 78),
            ('alias = [{match = "*@*", to = "ann@far.example"}]', 78),
            ('access = [{to = ["!*@other.test"], do = "refuse"}]', 78),
            ('access = [{to = ["!ann@other.test"], do = "refuse"}]', 78),
            ('access = [{to = ["!ann@own.test"], do = "refuse"}]', 0),
            ('access = [{to = ["!ann@*"], do = "refuse"}]', 0),
            ('access = [{may_relay = false, do = "refuse"}]', 0),
            ('route = [{domains = ["own.test"], via = "refuse"}]', 0)):
        ended = node.run("config", "add", "-", "--dry-run", content=text)
        assert ended.returncode == code, ended
        assert "own.test would stop" in ended.stdout + ended.stderr
        node.command("config", "add", "-", "--dry-run", "--force", content=text)
    node.command("config", "add", "-", content=toml(mailman))
    for to, code in (("ann@own.test", 250), ("staff@lists.example.com", 250),
                     ("other@lists.example.com", 550)):
        with Client(node.port, STRANGER) as client:
            client.envelope([to]).must_be(code)
    node.command("table", "load", "users", "-", content="ann@own.test\n")
    limited = node.run("config", "add", "-", "--dry-run", content=toml({"route": [
        {"domains": ["own.test"], "to_table": "users", "via": "smtp://mail.own.test"},
        {"domains": ["own.test"], "via": "refuse"}]}))
    assert limited.returncode == 0 and "would stop" not in limited.stdout + limited.stderr, limited
    node.command("config", "add", "relay.recipient_tables", "users,lists")


def test_a_catch_all_takes_the_target_of_an_alias(rig: SettingsRig) -> None:
    node = rig.relay
    rig.start()
    payroll = {"match": "payroll@own.test", "to": "ann@own.test"}
    apply(node, route(rig.host) | {"alias": [payroll]})
    catch_all = {"match": "*@own.test", "to": "rest@own.test"}
    for aliases, warns in (
            ([catch_all], True),
            ([catch_all | {"to": "ann@own.test"}], False),
            ([{"match": "ann@own.test", "to": "*@*"}, catch_all], False)):
        ended = node.run("config", "add", "-", "--dry-run", content=toml({"alias": aliases}))
        assert ended.returncode == 0, ended
        assert ("never reaches ann@own.test" in ended.stdout + ended.stderr) == warns, ended
