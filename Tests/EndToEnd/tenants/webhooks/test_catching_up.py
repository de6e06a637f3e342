"""A webhook catches up although its handler is slow, or the leader cannot reach it."""

import json
import socket

from kit.sickness import Machine
from kit.system import wait_for
from tenants.webhooks.webhook_rig import WebhookRig, change, hang, send, status

NOTE = "account_webhooks_failing"


def test_slow_handler(rig: WebhookRig) -> None:
    recipients = [f"reader{number}@far.test" for number in range(16)]
    rig.expect_mail(*recipients)
    rig.relay.settings["account_webhooks"]["timeout"] = "3s"
    rig.start()
    shop = rig.customer("shop")
    endpoint = rig.hook(shop, events=["delivered"], enabled=False)
    send(shop, *recipients)
    wait_for("the deliveries", lambda: len(rig.relay.events(event="delivered")) == 16)

    def close(connection: socket.socket) -> None:
        connection.shutdown(socket.SHUT_RDWR)

    endpoint.replies = [hang, status(504), close]
    change(shop, endpoint, enabled=True)
    wait_for("all events", lambda: len(endpoint.distinct) == 16)
    sizes = [len(json.loads(body)["events"]) for _, body in endpoint.requests]
    rig.equal("the first batches", sizes[:4], [16, 8, 4, 2])


def test_failure_is_visible(rig: WebhookRig) -> None:
    rig.expect_mail("one@far.test")
    rig.start()
    node, shop = rig.relay, rig.customer("shop")
    endpoint = rig.hook(shop)
    endpoint.usual = status(503)
    send(shop, "one@far.test")
    wait_for("the account's view", lambda: shop.get(endpoint.path)["state"] == "failing")
    wait_for("the operator's note", lambda: node.notes(NOTE) == "a webhook of shop fails")
    rig.exits(node.run("cluster", "status"), 0)
    change(shop, endpoint, enabled=False)
    wait_for("no note for a disabled webhook", lambda: not node.notes(NOTE))
    change(shop, endpoint, enabled=True)
    wait_for("the note again", lambda: node.notes(NOTE))
    endpoint.usual = None
    endpoint.wait_for("one@far.test")
    wait_for("the end of the note", lambda: not node.notes(NOTE))


def test_only_one_node_reaches_the_endpoint(rig: WebhookRig) -> None:
    rig.expect_mail("first@far.test", "second@far.test")
    rig.cluster()
    machines = {node: rig.enter_context(Machine(node, rig.dns)) for node in rig.relays}
    rig.start()
    shop = rig.customer("shop")
    endpoint = rig.hook(shop, events=["delivered"])
    rig.settle()
    # The leader asks its peers in the order of their names, so this one comes last.
    last = [node for node in rig.relays if node is not rig.leader()][-1]
    for node in rig.relays:
        if node is not last:
            machines[node].refuse_ports(endpoint.port)
    for to in ("first@far.test", "second@far.test"):
        send(shop, to)
        endpoint.wait_for(to)
    rig.check("the signature", endpoint.is_signed(endpoint.secret))
    wait_for(
        "the confirmations",
        lambda: (
            [one["confirmed"] for one in shop.get(f"{endpoint.path}/attempts")["attempts"]][:3]
            == [True, True, False]
        ),
    )
    wait_for("the end of the failure", lambda: shop.get(endpoint.path)["state"] == "active")
