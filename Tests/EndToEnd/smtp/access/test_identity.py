"""Each condition of an access rule means the same over SMTP, HTTP, SES's API and sendmail."""

import os
import pwd

from kit.http_client import request
from kit.messages import DOMAIN
from kit.smtp_client import Client
from kit.system import LOOPBACK, run, wait_for
from tenants.ses.ses_rig import APP, SESRig, simple

CONTENT = f"From: {APP}\r\nSubject: Hello\r\n\r\nHello.\r\n"
WITH_KEY = {"smtp", "http", "ses"}
ALL = WITH_KEY | {"sendmail"}


def conditions(key_id: str, port: int) -> list[tuple[dict[str, object], set[str]]]:
    """Each condition, with the ways in whose mail it matches."""
    local_user = pwd.getpwuid(os.getuid()).pw_name
    return [
        ({}, ALL), ({"users": ["App"]}, WITH_KEY), ({"users": [key_id]}, WITH_KEY),
        ({"users": [*"abcde", key_id]}, WITH_KEY), ({"users": [local_user]}, {"sendmail"}),
        ({"users": ["*"]}, ALL), ({"users": ["other"]}, set()),
        ({"users": ["*", "!app"]}, ALL), ({"users": [f"!{key_id}"]}, {"sendmail"}),
        ({"clients": [LOOPBACK]}, ALL), ({"clients": ["192.0.2.0/24"]}, set()),
        ({"users": ["app"], "clients": ["!192.0.2.0/24"]}, WITH_KEY),
        ({"from": [APP]}, ALL), ({"from": ["*@other.test"]}, set()),
        ({"ways_in": ["smtp"]}, {"smtp"}), ({"ways_in": ["http"]}, {"http", "ses"}),
        ({"ways_in": ["sendmail"]}, {"sendmail"}),
        ({"listeners": [f"{LOOPBACK}:{port}"]}, {"smtp"}),
        ({"may_relay": True}, ALL), ({"may_relay": False}, set())]


def test_each_condition_on_each_way_in(rig: SESRig) -> None:
    node, drop = rig.relay, rig.folder / "drop"
    drop.mkdir()
    node.settings["relay"]["drop_folder"] = str(drop)
    port = node.add_submission()
    rig.open_shop()
    key, ses = rig.sender, rig.client("sesv2")
    cases = conditions(key["id"], port)
    # The condition `to` gives each rule its own recipients.
    node.settings["access"] = [{"to": [f"/^rule{number}-/"], "do": "hold", **condition}
                               for number, (condition, _) in enumerate(cases)]
    node.reload()
    with Client(port) as client:
        client.sign_in(key["id"], key["secret"])
        ways = {
            "smtp": lambda to: client.submit(CONTENT.encode(), to, sender=APP).must_be(250),
            "http": lambda to: request(
                node.api, "/v1/messages", {"from": APP, "to": [to], "text": "Hello."},
                {"Authorization": f"Bearer {key['token']}"}).id,
            "ses": lambda to: ses.send_email(**simple(to)),
            "sendmail": lambda to: run(
                rig.folder, "env", f"POSTHOUSE_DROP_FOLDER={drop}", rig.program, "sendmail",
                "-f", APP, to, content=CONTENT)}
        sent = {(number, way): f"rule{number}-{way}@{DOMAIN}"
                for number in range(len(cases)) for way in ways}
        for (_, way), to in sent.items():
            ways[way](to)
    rig.expect_mail(*sent.values())
    wait_for("all mail to be held or delivered",
             lambda: set(sent.values()) <= {*node.held(), *rig.host.mails})
    held = node.held()
    for number, (condition, expected) in enumerate(cases):
        rig.equal(f"a match of {condition} over",
                  {way for way in ways if sent[number, way] in held}, expected)
    for way in WITH_KEY:
        rig.equal(f"the key in an event over {way}",
                  node.wait_for_event(to=sent[0, way])["client"]["user"], f"app (key {key['id']})")
    with rig.case("check relay sees the key as the node does"):
        for options in (["--way-in", "http"], ["--tls", "--listener", f"{LOOPBACK}:{port}"]):
            for name, number in [("app", 2), (key["id"], 1)]:
                said = run(rig.folder, rig.program, "check", "relay", "--config", str(node.path),
                           "--account", "shop", "--user", name, *options, APP, sent[number, "smtp"])
                rig.check(f"a hold with {options}", "hold" in said, said)
    twin = {"name": key["id"].lower(), "role": "send", "account": "shop"}
    rig.refused(node.request("/v1/keys", twin), 400, "id of another key")
    node.command("queue", "drop", "--all", "--yes")


def test_a_name_grants_nothing_to_an_accounts_key(rig: SESRig) -> None:
    node = rig.relay
    rig.open_shop()
    key, operator = rig.sender, node.ask("key create app --role operate")
    refuse = {"users": ["*"], "do": "refuse"}
    by_table = {"users": ["app"], "do": "table"}
    for name, row in (("good", "OK"), ("bad", "REJECT")):
        node.command("table", "load", name, "-", content=f"{APP} {row}\n")
    # Each list of rules, and whether the account's key and the operator's key pass.
    for rules, expected in (
            ([{"users": ["app"], "do": "accept"}, refuse], [False, True]),
            ([{"users": [key["id"]], "do": "accept"}, refuse], [True, False]),
            ([{"users": ["*", "!app"], "do": "accept"}, refuse], [False, False]),
            ([{"users": ["!app"], "do": "refuse"}], [False, True]),
            ([{"users": [f"!{key['id']}"], "do": "refuse"}], [True, False]),
            ([by_table | {"from_table": "good"}, refuse], [False, True]),
            ([by_table | {"from_table": "bad"}], [False, False]),
            ([{"users": ["app"], "do": "refuse"}], [False, False])):
        node.settings["access"] = rules
        node.reload()
        passes = []
        for caller in (key, operator):
            to = rig.recipient()
            answer = node.request("/v1/messages", {"from": APP, "to": [to], "text": "Hello."},
                                  {"Authorization": f"Bearer {caller['token']}"})
            passes.append(answer.status < 300)
            if passes[-1]:
                rig.arrived(to)
        rig.equal(f"who passes {rules}", passes, expected)
