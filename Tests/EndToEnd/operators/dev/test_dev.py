"""It catches all mail without a key, delivers none, and keeps web pages and real queues out."""

import json
import re
import smtplib
import socket
import subprocess
import time
from http.client import HTTPConnection
from pathlib import Path

import pytest

from kit.application import Application
from kit.node import toml
from kit.system import LOOPBACK, PATIENCE_SECONDS, Daemon, write_secret
from operators.dev.dev_rig import DevRig
from tenants.webhooks.webhook_rig import Endpoint

KEY_ID = "PH" + "A" * 18
NO_IPV6 = Path("/proc/sys/net/ipv6/conf/lo/disable_ipv6")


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


def test_senders(rig: DevRig) -> None:
    node = rig.dev()
    node.send("jo@far.test", sender="b-1@bounces.test", header="From: Shop <Billing@shop.test>")
    node.send("jo+2@far.test", sender="app@club.test", header="From: Club <app@club.test>")
    for query in ("from=billing@shop.test", "from=b-1@bounces.test", "from=@shop.test",
                  "to=jo@far.test"):
        listed = node.get(f"/v1/messages?{query}")["messages"]
        rig.equal(query, [one["from_name"] for one in listed], ["Shop"])
    rig.equal("the command", len(node.ask("message list --from @club.test")["messages"]), 1)


@pytest.mark.skipif(not NO_IPV6.exists(), reason="needs IPv6")
def test_both_loopbacks(rig: DevRig) -> None:
    daemon = Daemon(rig.program, "dev", "--smtp", "0", "--http", "0", TMPDIR=str(rig.temporary))
    rig.callback(daemon.kill)
    smtp, http = (int(re.findall(r"127\.0\.0\.1:(\d+)", daemon.wait_for_line(words))[0])
                  for words in ("without TLS", "Console, API"))
    for count, host in enumerate((LOOPBACK, "::1"), 1):
        with smtplib.SMTP(host, smtp, "client.test") as client:
            client.login("anybody", "anything")
            client.sendmail("a@shop.test", "jo@far.test", "Subject: Hi\r\n\r\nHi.\r\n")
        reader = HTTPConnection(host, http, PATIENCE_SECONDS)
        rig.callback(reader.close)
        reader.request("GET", "/v1/messages")
        rig.equal(f"the mail at {host}", len(json.load(reader.getresponse())["messages"]), count)
        reader.request("GET", "/v1/messages", headers={"Host": "evil.test"})
        rig.equal("another Host", reader.getresponse().status, 400)
    for host, family in ((LOOPBACK, socket.AF_INET), ("::1", socket.AF_INET6)):
        for option, port in (("--smtp", 1025), ("--http", 8025)):
            with socket.create_server((host, port), family=family):
                ended = subprocess.run([rig.program, "dev"], capture_output=True, text=True,
                                       timeout=PATIENCE_SECONDS)
            rig.equal(f"{host} is busy at {port}",
                      (ended.returncode, re.findall(r"--\w+|admin", ended.stderr)), (74, [option]))


def test_without_ipv6(rig: DevRig) -> None:
    """The switch is that of the test's own network."""
    try:
        NO_IPV6.write_text("1")
    except OSError:
        pytest.skip("cannot turn IPv6 off")
    rig.dev().send("jo@far.test")
    rig.equal("the mail", rig.caught("jo@far.test")["subject"], "Hello")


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
        refuses(64, "--host", "dev", option, "mail:1234")
    for name in ("mail:8025", "http://mail", "*"):
        refuses(64, "without a scheme", "dev", "--host", name)
    rig.dev("--data", str(caught)).stop()
    node.settings["node"]["data"] = str(caught)
    config = write_secret(rig.folder / "serve.toml", toml(node.settings).encode())
    refuses(78, "test mail", "serve", "--config", config)
    refuses(78, "test mail", "serve", "--data", caught)
