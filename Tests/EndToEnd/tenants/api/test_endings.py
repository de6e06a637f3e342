"""A request that outlasts its key or its account changes nothing afterwards."""

import threading
from concurrent.futures import FIRST_COMPLETED, ThreadPoolExecutor, wait

from kit import milter_protocol as protocol
from kit.application import Application
from kit.milter import Event
from kit.system import PATIENCE_SECONDS, wait_for
from tenants.api.api_rig import APIRig

# The messages of a batch that are admitted side by side.
WINDOW = 64


def test_revoked(rig: APIRig) -> None:
    """An account's requests for domains wait in line, since each needs an RSA key."""
    rig.start()
    node, shop = rig.relay, Application(rig.relay, "shop")

    def domains() -> list[str]:
        return [one["domain"] for one in node.get("/v1/domains?account=shop")["domains"]]

    with ThreadPoolExecutor(12) as pool:
        asked = [pool.submit(shop.request, "/v1/domains", {"domain": f"shop{number}.test"})
                 for number in range(12)]
        wait(asked, return_when=FIRST_COMPLETED)
        node.request(f"/v1/keys/{shop.id}", method="DELETE")
        then = domains()
    rig.equal("the domains since the revocation", domains(), then)
    rig.equal("the answers", {one.result().status for one in asked}, {200, 401})
    own = Application(node, "shop")
    rig.equal("a key's own revocation",
              own.request(f"/v1/keys/{own.id}", method="DELETE").status, 200)


def test_replaced(rig: APIRig) -> None:
    """A filter stops a batch until another account has the name."""
    milter, is_replaced = rig.milter("slow"), threading.Event()

    def stop(_: Event) -> bytes:
        is_replaced.wait(PATIENCE_SECONDS)
        return protocol.CONTINUE

    milter.script[protocol.END] = stop
    rig.add_filter(milter, ways_in=["http"])
    rig.start()
    node, shop = rig.relay, Application(rig.relay, "shop", "send", "--test")
    mail = {"from": "app@shop.test", "to": "jo@far.test", "text": "Hi."}
    with ThreadPoolExecutor(1) as pool:
        batch = pool.submit(shop.request, "/v1/messages/batch", {"messages": [mail] * (WINDOW + 1)})
        wait_for("the filter", lambda: len(milter.events.at(protocol.END)) == WINDOW, 0.1)
        node.command("account", "delete", "shop", "--yes")
        heir = Application(node, "shop")
        is_replaced.set()
    rig.equal("the results", {one["error"] for one in batch.result().json["results"]},
              {"no_such_account"})
    rig.equal("the later account's events", heir.get("/v1/events")["events"], [])
