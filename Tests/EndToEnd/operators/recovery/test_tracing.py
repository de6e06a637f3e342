"""Mail that a backup has restored is found, although the history begins after it."""

import shutil
from datetime import UTC, datetime

from kit.node import Node
from kit.rig import Rig


def found(node: Node, query: str) -> list[str]:
    """Returns the recipients of all pages of a search."""
    rows, after = [], ""
    for _ in range(20):
        page = node.get(f"/v1/search?limit=2&{query}{after}")
        rows += [row["event"]["to"] for row in page["rows"]]
        if not page["next"]:
            break
        after = f"&after={page['next']}"
    return rows


def test_restored_mail(rig: Rig) -> None:
    node, backup = rig.relay, str(rig.folder / "backup")
    rig.leaves_mail_queued = True
    node.add_api()
    rig.start()
    shop, club = rig.customer("shop"), rig.customer("club")
    node.command("queue", "hold", "--all", "--for", "1h", "--yes")
    people = [f"p{number}@far.test" for number in range(5)]
    first = node.send(*people[:3], header="Message-ID: <invoice-7@client.test>")
    for to in people[3:]:
        shop.request("/v1/messages", {"from": f"app@{next(iter(shop.domains))}", "to": [to],
                                      "text": "Hi.", "meta": {"order": "4711"}})
    node.command("backup", "save", backup)
    saved_at = datetime.now(UTC).strftime("%Y-%m-%dT%H:%M:%S.%fZ")
    node.kill()
    shutil.rmtree(node.data)
    rig.exits(node.offline("backup", "restore", backup, "--yes"), 0)
    node.start()

    for name in (first, "<invoice-7@client.test>", people[1]):
        rig.contains(f"the trace of {name}", node.command("trace", name), first, "held", people[1])
    rig.equal("a domain, the newest first", found(node, "q=@far.test"), people[::-1])
    rig.equal("the start of an address", found(node, "q=p4"), people[4:])
    rig.equal("metadata", found(node, "meta=order=4711"), people[:2:-1])
    rig.equal("delivered mail", found(node, "outcome=delivered"), [])
    for app, own in ((shop, people[3:]), (club, [])):
        rows = app.get("/v1/search?q=@far.test")["rows"]
        rig.equal(f"the rows of {app.account}", sorted(row["event"]["to"] for row in rows), own)
        rig.equal(f"the traces of {app.account}",
                  [to for to in people if app.get(f"/v1/trace?q={to}")["messages"]], own)

    rig.host.replies[people[0]] = "451 4.3.0 Try later"
    node.command("queue", "release", "--to", people[0], "--yes")
    node.wait_for_event(event="deferred")
    rig.equal("each recipient once", sorted(found(node, "q=@far.test")), people)
    rig.equal("mail before the restore", found(node, f"q={people[0]}&until={saved_at}"), people[:1])
