"""`*` and `!NAME` in the `users` of a route."""

import contextlib

import pytest

from kit.messages import MESSAGE, PASSWORD, USER
from kit.next_host import NextHost
from kit.rig import Rig
from kit.smtp_client import Client
from kit.system import LOOPBACK


def add_route(rig: Rig, users: list[str]) -> NextHost:
    gateway = rig.enter_context(contextlib.closing(NextHost()))
    rig.relay.settings["route"].insert(
        0, {"users": users, "via": f"smtp://{LOOPBACK}:{gateway.port}"})
    return gateway


@pytest.mark.parametrize(("users", "routed"), [
    (["*"], {USER, "intern"}), (["*", "!Intern"], {USER}), (["!intern"], {USER, ""}),
    (["!*"], {""}), ([USER, "intern", "!intern"], {USER}), (["int*"], set())])
def test_patterns(rig: Rig, users: list[str], routed: set[str]) -> None:
    gateway = add_route(rig, users)
    port = rig.relay.add_submission()
    rig.relay.add_user("intern")
    rig.start()
    for user in (USER, "intern"):
        with Client(port) as client:
            client.sign_in(user, PASSWORD)
            rig.accepted(client.submit(MESSAGE, to := rig.recipient("far.test")))
        (gateway if user in routed else rig.host).mail_for(to)
    rig.relay.send(to := rig.recipient("far.test"))
    (gateway if "" in routed else rig.host).mail_for(to)


def test_customer_cannot_name_its_key_like_an_exception(rig: Rig) -> None:
    gateway = add_route(rig, ["*", "!intern"])
    rig.relay.add_api()
    rig.start()
    rig.customer()
    key = rig.relay.ask("key create intern --account shop --role send")
    rig.relay.request("/v1/messages", {
        "from": f"app@shop.{rig.customers_domain}", "to": [to := rig.recipient("far.test")],
        "text": "Hello."}, {"Authorization": f"Bearer {key['token']}"})
    gateway.mail_for(to)
