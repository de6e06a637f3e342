"""A node runs the import of a gateway that has a database, a list manager and a policy service."""

import contextlib
import json
import tomllib

from kit.messages import MESSAGE, STRANGER
from kit.next_host import NextHost
from kit.rig import Rig
from kit.smtp_client import Client
from kit.system import LOOPBACK, run, wait_for
from smtp.filters.policy_services import ScriptedPolicy

MAIN = """
compatibility_level = 3.6
myhostname = relay.test
inet_protocols = ipv4
mydestination =
mynetworks = 127.0.0.1
"""
TABLES = {"virtual-mailbox-domains": "shop.test\n", "virtual-alias-domains": "brand.test\n",
          "users": "ann@shop.test\n", "senders": "spam.test REJECT Go away\n",
          "virtual": "info@brand.test ann@shop.test\nhelp@shop.test desk@shop.test\n"
                     "ann@shop.test all@shop.test, ann@shop.test\n"
                     "all@shop.test ann@shop.test, bob@shop.test"}


def imported(rig: Rig, main: str, master: str = "") -> tuple[dict, str]:
    (rig.folder / "main.cf").write_text(MAIN + main)
    (rig.folder / "master.cf").write_text(f"smtp inet n - n - - smtpd\n{master}\n")
    result = json.loads(run(rig.folder, rig.program, "import", "postfix", ".", "-o", "json"))
    return tomllib.loads(result["settings"]), "\n".join(
        note["text"] for note in result["notes"] if note["changes_mail_flow"])


def test_tables_and_policy(rig: Rig) -> None:
    policy = rig.enter_context(contextlib.closing(ScriptedPolicy()))
    lists = rig.enter_context(contextlib.closing(NextHost()))
    maps = rig.folder / "mailman"
    maps.mkdir()
    (maps / "domains").write_text("lists.test lists.test\n")
    (maps / "lists").write_text(f"news@lists.test smtp:[{LOOPBACK}]:{lists.port}\n")
    settings, notes = imported(rig, f"""
virtual_mailbox_domains = proxy:pgsql:/etc/postfix/domains.cf
virtual_mailbox_maps = pgsql:/etc/postfix/users.cf
virtual_alias_maps = ldap:/etc/postfix/virtual.cf
virtual_transport = smtp:[{LOOPBACK}]:{rig.host.port}
relay_domains = hash:{maps}/domains
relay_recipient_maps = hash:{maps}/lists
transport_maps = hash:{maps}/lists
smtpd_recipient_restrictions = permit_mynetworks, reject_unauth_destination,
    check_sender_access mysql:/etc/postfix/senders.cf, check_policy_service {policy.address}
""")
    node = rig.relay
    node.settings |= {name: settings[name] for name in (
        "relay", "access", "alias", "route", "filter", "table")}
    rig.start()
    for name, rows in TABLES.items():
        assert f"posthouse table load {name} FILE" in notes
        node.command("table", "load", name, "-", content=rows)

    def send(to: str, sender: str = "a@client.test") -> str:
        with Client(node.port, STRANGER) as client:
            return str(client.submit(MESSAGE, to, sender=sender))

    wait_for("the watched files", lambda: send("news@lists.test").startswith(".: 250"))
    lists.mail_for("news@lists.test")
    wait_for("the loaded tables", lambda: send("info@brand.test").startswith(".: 250"))
    assert send("help@shop.test").startswith(".: 250")
    assert send("all@shop.test").startswith(".: 250")
    rig.host.wait_for(["ann@shop.test", "bob@shop.test", "desk@shop.test"])
    for to in ("no@shop.test", "no@brand.test", "no@lists.test", "a@elsewhere.test"):
        assert send(to).startswith("RCPT: 55")
    assert "Go away" in send("ann@shop.test", "a@spam.test")
    policy.says("DEFER_IF_PERMIT Greylisted")
    assert "Greylisted" in send("ann@shop.test")


def test_policy_options(rig: Rig) -> None:
    settings, notes = imported(rig, """
relay_domains = shop.test, ldap:/etc/postfix/domains.cf
default_destination_rate_delay = 2s
sender_canonical_maps = tcp:localhost:10001
smtpd_sender_restrictions = permit_mynetworks, check_client_access inline:{192.0.2.1=OK},
    check_policy_service unix:private/spf
smtpd_recipient_restrictions = check_policy_service inet:127.0.0.1:12340
smtpd_end_of_data_restrictions = permit_mynetworks,
    check_policy_service { inet:127.0.0.1:10040, timeout=10s, { default_action = DUNNO } }
""", "spf unix - n n - 0 spawn user=nobody argv=/usr/bin/policyd-spf")
    assert settings["filter"] == [
        {"name": f"policy-{number}", "protocol": "policy", **keys} for number, keys in enumerate((
            {"address": "unix:/run/spf.sock"},
            {"address": "inet:127.0.0.1:12340", "only_incoming": False, "recipients": "mailboxes",
             "ways_in": ["smtp"]},
            {"address": "inet:127.0.0.1:10040", "stages": ["end"], "on_failure": "accept",
             "timeout": "10s"}), 1)]
    assert {"name": "*", "rate": "1/2s"} in settings["provider"]
    assert notes.index("each subdomain") < notes.index("in place of postsrsd")
    for words in ("let systemd start it", "that this list exempted", "in place of postsrsd"):
        assert notes.count(words) == 1


def test_a_list_of_recipients_has_the_postmasters(rig: Rig) -> None:
    settings, _ = imported(rig, """
myhostname = mx.shop.test
relay_domains = shop.test
relay_recipient_maps = inline:{ann@shop.test=OK}
""")
    assert {"!postmaster@shop.test", "!postmaster@mx.shop.test"} < set(settings["access"][0]["to"])
