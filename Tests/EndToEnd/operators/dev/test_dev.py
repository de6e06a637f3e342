"""It catches all mail without a key, delivers none, and keeps web pages and real queues out."""

import smtplib
import subprocess
import time

from kit.application import Application
from kit.node import toml
from kit.system import LOOPBACK, PATIENCE_SECONDS, write_secret
from operators.dev.dev_rig import DevRig
from tenants.webhooks.webhook_rig import Endpoint

KEY_ID = "PH" + "A" * 18


def test_catching(rig: DevRig) -> None:
    node = rig.dev()
    hook = Endpoint(LOOPBACK)
    rig.callback(hook.listener.close)
    secret = node.request("/v1/webhooks", {"url": f"http://localhost:{hook.port}/"}).json["secret"]
    for user in ("anybody", KEY_ID):
        with smtplib.SMTP(LOOPBACK, node.port, "client.test") as client:
            client.login(user, "anything")
            client.sendmail("webmaster@localhost", ["jo@far.test", "root@localhost"],
                            "Subject: Your code\r\n\r\n4711\r\n")
    mail = {"from": "a@shop.test", "to": "kim@far.test", "subject": "Hi", "text": "Hi."}
    node.request("/v1/messages", mail, {"Authorization": f"Bearer phk_{KEY_ID}_of-production"})
    listed = node.get("/v1/messages")["messages"]
    rig.equal("the mail, at once", [one["subject"] for one in listed], ["Hi", *["Your code"] * 2])
    rig.check("its content", "4711" in node.request(f"/v1/messages/{listed[1]['id']}/raw").text)
    local = rig.caught("root@localhost")
    rig.equal("local names", (local["from"], local["to"]),
              ("webmaster@localhost", ["jo@far.test", "root@localhost"]))
    tomorrow = time.strftime("%FT%TZ", time.gmtime(time.time() + 86_400))
    ids = [node.request("/v1/messages", mail | more).id for more in ({"send_at": tomorrow}, {}) * 2]
    page = node.get("/v1/messages?limit=3")
    pages = page["messages"] + node.get(f"/v1/messages?after={page['next']}")["messages"]
    rig.equal("with the mail that waits", [one["id"] for one in pages],
              ids[::-1] + [one["id"] for one in listed])
    node.request("/v1/messages", method="DELETE")
    rig.equal("the queue after clearing", node.get("/v1/queue")["messages"], [])
    rig.equal("clearing nothing", node.request("/v1/messages", method="DELETE").status, 200)
    rig.equal("the mail after clearing", node.get("/v1/messages")["messages"], [])
    for name, event in (("bounced", "returned"), ("complained",) * 2, ("deferred", "delivered")):
        node.send(to := f"{name}@simulator.posthouse.test")
        hook.wait_for(to, event)
    rig.check("a signature", hook.is_signed(secret))
    disk = sum(file.stat().st_blocks * 512 for file in rig.temporary.rglob("*"))
    rig.check("little disk", 0 < disk < 32 << 20, disk)
    node.stop()
    rig.equal("what is left", list(rig.temporary.iterdir()), [])


def test_nothing_leaves(rig: DevRig) -> None:
    node = rig.dev("--data", str(rig.relay.data))
    settings = toml({"route": node.settings["route"]})
    rig.refused(node.request("/v1/config/apply", {"text": settings, "force": True}), 403, "dev")
    rig.refused(node.request("/v1/config/adopt", {}), 403, "dev")
    rig.refused(node.request("/v1/accounts/dev", method="DELETE"), 403, "dev")
    shop = Application(node, "shop")
    node.ask("account pause shop")
    sent = shop.request("/v1/messages", {"from": "a@shop.test", "to": "a@far.test", "text": "."}).id
    node.kill()
    rig.dev("--data", str(node.data))
    node.ask("account resume shop")
    node.wait_for_event(id=sent, event="delivered")
    again = node.request(f"/v1/messages/{sent}/resend", {}).id
    for one in (sent, again):
        event = node.wait_for_event(id=one, event="delivered")
        rig.equal("a real key's mail", (event["account"], event["test"]), ("shop", True))
    rig.equal("the key's rights", shop.request("/v1/accounts").status, 403)


def test_web_pages(rig: DevRig) -> None:
    node = rig.dev()
    for fields, status in (
            ({"Origin": node.url, "Sec-Fetch-Site": "same-origin"}, 200),
            ({"Origin": "http://evil.test"}, 403), ({"Origin": "null"}, 403),
            ({"Origin": f"http://{LOOPBACK}:1"}, 403), ({"Sec-Fetch-Site": "same-site"}, 403),
            ({"Host": "evil.test", "Origin": "http://evil.test"}, 400)):
        for method, key in (("GET", {}), ("DELETE", {"Authorization": "Bearer any"})):
            rig.equal(f"{method} with {fields}",
                      node.request("/v1/messages", None, fields | key, method).status, status)


def test_refused_starts(rig: DevRig) -> None:
    def refuses(code: int, words: str, *arguments: object) -> None:
        ended = subprocess.run([rig.program, *map(str, arguments)], capture_output=True, text=True,
                               timeout=PATIENCE_SECONDS)
        rig.check(f"{code} from {arguments}", ended.returncode == code and words in ended.stderr,
                  ended.stderr)

    node, caught = rig.relay, rig.folder / "caught"
    node.start()
    node.stop()
    refuses(78, "not from posthouse dev", "dev", "--data", node.data)
    for option in ("--smtp", "--http"):
        refuses(64, "loopback", "dev", option, "0.0.0.0:1234")
    rig.dev("--data", str(caught)).stop()
    node.settings["node"]["data"] = str(caught)
    config = write_secret(rig.folder / "serve.toml", toml(node.settings).encode())
    refuses(78, "test mail", "serve", "--config", config)
    refuses(78, "test mail", "serve", "--data", caught)
