"""An application's tests wait for mail, search it, delete it, and start clean."""

import re
from concurrent.futures import ThreadPoolExecutor

from kit.node import Node
from kit.system import run, wait_for
from operators.dev.dev_rig import DevRig


def listed(node: Node, query: str = "") -> list[str]:
    return [one["id"] for one in node.get(f"/v1/messages?{query}")["messages"]]


def delete(node: Node, query: str = "") -> int:
    return node.request(f"/v1/messages?{query}", method="DELETE").json["messages"]


def test_waiting_and_searching(rig: DevRig) -> None:
    node = rig.dev("--data", str(rig.relay.data))
    with ThreadPoolExecutor() as pool:
        waiting = pool.submit(listed, node, "text=gr%C3%BC%C3%9Fe+4711&wait=60s")
        other = node.inject("jo@far.test", subject="Other", html="<b>4711</b>", keep=False).id
        rig.equal("a wait in vain", listed(node, "to=nobody@far.test&wait=1"), [])
        wanted = node.inject("jo@far.test", text="Grüße! Your code is 4711.").id
        rig.equal("the awaited message", waiting.result(), [wanted])
    rig.equal("text and HTML", listed(node, "text=4711"), [wanted, other])
    rig.equal("the subject", listed(node, "text=OTHER"), [other])
    escaped = node.inject("jo@far.test", html="O&#39;Brien <b>M</b>&uuml;l&shy;ler R&amp;D &#x35;"
                          '&#128; &#xD800; &no; &amp;lt;q <a href="/?a&amp;b">&').id
    for word in ("O%27Brien", "M%C3%BCller", "R%26D", "5%E2%82%AC", "%3Fa%26b", "%26uuml"):
        rig.equal(word, listed(node, f"text={word}"), [escaped])
    rig.equal("nothing is decoded twice", listed(node, "text=%3Cq"), [])
    rig.refused(node.request("/v1/messages?wait=61s"), 400, "60s")
    for count in (delete, lambda *given: len(listed(*given))):
        run(rig.folder, "env", f"POSTHOUSE_DATA={node.data}", rig.program, "sendmail",
            "cron@far.test", content="Subject: Hi\n\nHi.\n")
        rig.equal("the mail of sendmail, at once", count(node, "to=cron@far.test"), 1)


def test_deleting(rig: DevRig) -> None:
    node = rig.dev()
    ids = [node.inject(f"{name}@far.test", name, text=f"For {name}.").id for name in "abcd"]
    for query in ("to=", "id=", "text=%20", "subject=%22%22", "id=nonsense!", "limit=1"):
        rig.equal(query, node.request(f"/v1/messages?{query}", method="DELETE").status, 400)
    rig.equal("an id and another recipient", delete(node, f"id={ids[0]}&to=b@far.test"), 0)
    rig.equal("two ids, twice", [delete(node, f"id={ids[0]},{ids[1]}") for _ in "12"], [2, 0])
    rig.equal("by text", delete(node, "text=c."), 1)
    waits = node.send("deferred@simulator.posthouse.test")
    rig.equal("queued mail", delete(node, f"id={waits}"), 1)
    rig.equal("the rest", listed(node), ids[3:])
    again = [node.inject(f"{name}@far.test", name, text=f"For {name}.").id for name in "ad"]
    rig.equal("the keys that are still used", [one in ids for one in again], [False, True])
    rig.equal("all", delete(node), 2)
    rig.equal("a clean start", [node.inject("d@far.test", "d").id], listed(node))


def test_unsubscribing(rig: DevRig) -> None:
    node = rig.dev()

    def links(sent: str) -> list[str]:
        raw = node.request(f"/v1/messages/{sent}/raw").text
        return re.findall(r"List-Unsubscribe: <(.*)>", raw)

    def status() -> str:
        return node.inject("jo@far.test", list="news").json["messages"][0]["status"]

    rig.equal("mail without a list", links(node.send("jo@far.test")), [])
    own = node.send("jo@far.test", header="Posthouse-List: a\r\nList-Unsubscribe: <https://a.test>")
    rig.equal("the sender's own link", links(own), ["https://a.test"])
    [link] = links(node.inject("jo@far.test", list="news").id)
    sent = node.request("/v1/messages", {
        "from": "a@shop.test", "list": "news", "text": "{{unsubscribe_url}}",
        "each": [{"to": "jo@far.test", "values": {}}]}).id
    text = node.request(f"/v1/messages/{sent}/content", None, {"Host": "localhost:1"}).json["text"]
    for path in link.removeprefix(node.url), text.strip().removeprefix("http://localhost:1"):
        rig.equal("the click", node.request(path, b"List-Unsubscribe=One-Click").status, 200)
        rig.equal("the next issue", status(), "suppressed")
        delete(node)
        rig.equal("the issue after clearing", status(), "accepted")
    node.wait_for_event(id=sent, event="unsubscribed")


def test_a_real_relay(rig: DevRig) -> None:
    node = rig.relay
    node.settings["history"] = {"keep_content": "1d"}
    node.settings["route"] = [{"domains": ["*"], "via": "discard"}]
    node.start()
    ids = [node.inject(f"{name}@far.test", name).id for name in "ab"]
    wait_for("both messages", lambda: len(listed(node)) == 2)
    for query in ("text=Hi", "wait=1s"):
        rig.refused(node.request(f"/v1/messages?{query}"), 400, "posthouse dev")
    rig.equal("one deletion", (delete(node, "to=a@far.test"), listed(node)), (1, ids[1:]))
    rig.equal("its idempotency key stays", node.inject("a@far.test", "a").id, ids[0])
