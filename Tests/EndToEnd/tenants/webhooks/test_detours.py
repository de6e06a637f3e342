"""Checks that another node posts the events if only the leader cannot reach an endpoint."""

import base64
import os

from kit.sickness import Machine
from kit.system import wait_for
from tenants.webhooks.webhook_rig import ALLOWED, WebhookRig, send, stream


def test_leader_is_cut_off(rig: WebhookRig) -> None:
    rig.cluster()
    own = rig.endpoint()
    own.secret = "whsec_" + base64.b64encode(os.urandom(32)).decode()
    (rig.folder / "secret").write_text(own.secret)
    for relay in rig.relays:
        relay.settings["webhook"] = [
            {"name": "own", "url": own.url, "secret_file": str(rig.folder / "secret")}]
    machines = {relay: rig.enter_context(Machine(relay, rig.dns)) for relay in rig.relays}
    rig.start()
    shop = rig.customer("shop")
    theirs = rig.hook(shop)

    def send_one() -> str:
        rig.expect_mail(to := rig.recipient("far.test"))
        send(shop, to)
        return to

    def pass_event() -> bool:
        to = send_one()
        for endpoint in own, theirs:
            endpoint.wait_for(to)
        return True

    pass_event()
    leader = rig.leader()
    others = [relay for relay in rig.relays if relay is not leader]

    def leads() -> bool:
        """Returns the lead to the node that is cut off, if an election has taken it away."""
        if rig.leader() is leader:
            return True
        leader.run("cluster", "transfer-leader", leader.name)
        return False

    machines[leader].refuse_ports(own.port, theirs.port)
    sentence = f"{leader.name} cannot reach webhook own and 1 more"
    wait_for("the leader to be named",
             lambda: leads() and pass_event() and sentence in others[0].notes("webhook_detour"))
    rig.equal("blame for the endpoint", others[0].notes("webhook_failing"), "")
    for endpoint in own, theirs:
        rig.check("a valid signature", endpoint.is_signed(endpoint.secret))

    # A forbidden endpoint is not reached through another node either.
    leader.settings["account_webhooks"]["deny"] = [ALLOWED]
    leader.reload()
    rig.wait_until_empty()
    held = send_one()
    own.wait_for(held)
    wait_for("the failure", lambda: leads() and shop.get(theirs.path).get("failure"))
    rig.check("no event from a forbidden node", all(one["to"] != held for one in theirs.events))

    machines[leader].end()
    del leader.settings["account_webhooks"]["deny"]
    leader.reload()
    wait_for("all events in order", lambda: leads() and theirs.distinct == stream(shop))
    wait_for("a clear status", lambda: not others[0].notes("webhook_detour"))
