"""A filter sees a key's mail by every submission method, unless its table says otherwise."""

import json
import tomllib
from collections.abc import Callable
from urllib.parse import urlencode

import pytest

from kit import milter_protocol as protocol
from kit.application import Application
from kit.http_client import Answer
from kit.messages import message
from kit.node import Table
from kit.rig import Rig
from kit.system import LOOPBACK, run
from smtp.filters.policy_services import ScriptedPolicy
from tenants.api import amazon

SHOP = "app@shop.test"
CONTENT = message([f"From: {SHOP}".encode()])
REJECTS = {protocol.MAIL: protocol.REJECT}


def ways(rig: Rig, app: Application) -> dict[str, Callable[[str], Answer]]:
    """Each sends to a recipient with a key."""
    operator = {"Authorization": f"Bearer {rig.relay.ask('key create op --role operate')['token']}"}

    def letter(to: str) -> Table:
        return {"from": SHOP, "to": to, "text": "Hi."}

    def whole(to: str) -> str:
        return f"/v1/messages?from={SHOP}&to={to}"

    return {
        "JSON": lambda to: app.request("/v1/messages", letter(to)),
        "a whole message": lambda to: app.request(whole(to), CONTENT),
        "a batch": lambda to: app.request("/v1/messages/batch", {"messages": [letter(to)]}),
        "SES 1": lambda to: amazon.call(app, "POST", "/", urlencode({
            "Action": "SendEmail", "Source": SHOP, "Destination.ToAddresses.member.1": to,
            "Message.Subject.Data": "Hi", "Message.Body.Text.Data": "Hi."})),
        "SES 2": lambda to: amazon.call(app, "POST", "/v2/email/outbound-emails", json.dumps({
            "FromEmailAddress": SHOP, "Destination": {"ToAddresses": [to]}, "Content": {
                "Simple": {"Subject": {"Data": "Hi"}, "Body": {"Text": {"Data": "Hi."}}}}})),
        "an operator's JSON": lambda to: rig.relay.request("/v1/messages", letter(to), operator),
        "an operator's whole message": lambda to: rig.relay.request(whole(to), CONTENT, operator)}


def open_shop(rig: Rig) -> Application:
    rig.relay.add_api()
    rig.start()
    return rig.customer()


def add_policy(rig: Rig, **settings: object) -> ScriptedPolicy:
    policy = ScriptedPolicy()
    rig.callback(policy.close)
    policy.says("REJECT by a filter")
    rig.relay.filters.append({"name": f"service{len(rig.relay.filters)}", "protocol": "policy",
                              "address": policy.address, **settings})
    return policy


@pytest.mark.parametrize("kind", ["milter", "policy"])
def test_every_method(rig: Rig, kind: str) -> None:
    if kind == "milter":
        rig.add_filter(milter := rig.milter("judge"))
        milter.script = REJECTS
    else:
        add_policy(rig, only_incoming=False)
    for name, send in ways(rig, open_shop(rig)).items():
        answer = send(rig.recipient())
        rig.check(f"a refusal of {name}", "by a filter" in answer.text, answer.text)
    with rig.case("root without a key is like sendmail"):
        rig.relay.inject(to := rig.recipient())
        rig.arrived(to)


def test_stated_scope(rig: Rig) -> None:
    milter = rig.milter("judge")
    milter.script = REJECTS
    rig.add_filter(milter, ways_in=["smtp"])
    rig.add_filter(milter, rig.relay.add_listener(), name="of-a-listener")
    add_policy(rig)
    add_policy(rig, only_incoming=False, ways_in=["smtp"])
    for name, send in ways(rig, open_shop(rig)).items():
        with rig.case(name):
            send(to := rig.recipient())
            rig.arrived(to)


def imported_filters(rig: Rig, address: str) -> list[Table]:
    (folder := rig.folder / "postfix").mkdir()
    (folder / "master.cf").write_text("smtp inet n - n - - smtpd\n")
    (folder / "main.cf").write_text(
        f"compatibility_level = 3.6\nmyhostname = relay.test\nsmtpd_milters = {address}\n"
        f"smtpd_recipient_restrictions = check_policy_service inet:{LOOPBACK}:9\n")
    return tomllib.loads(run(rig.folder, rig.program, "import", "postfix", str(folder)))["filter"]


def test_import_keeps_the_scope(rig: Rig) -> None:
    filters = imported_filters(rig, f"inet:{LOOPBACK}:8")
    rig.equal("the scopes", [table.get("ways_in") for table in filters], [["smtp"], ["smtp"]])
