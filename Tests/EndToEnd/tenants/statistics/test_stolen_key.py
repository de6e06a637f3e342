"""A stolen key: refusals for spam, sudden volume, networks, and the mail that it has queued."""

import copy
import datetime
import http.server
import subprocess
import threading

from kit import sasl
from kit.application import Application
from kit.http_client import request
from kit.next_host import Session
from kit.node import Table
from kit.smtp_client import Client
from kit.system import LOOPBACK, PATIENCE_SECONDS, wait_for
from kit.window import Window
from tenants.ses.ses_rig import signed
from tenants.statistics.stats_rig import StatsRig, by_name
from tenants.statistics.test_brake import start

SPAM = "550 5.7.1 This message is likely unsolicited mail and has been blocked as spam"


def refuse_spam(stage: str, session: Session) -> str | None:
    is_spam = stage == "dot" and session.recipient.startswith("spam-")
    return SPAM if is_spam else by_name(stage, session)


def account(rig: StatsRig, name: str) -> Table:
    return rig.relay.ask(f"account show {name}")


def test_refusals_for_spam(rig: StatsRig) -> None:
    node = rig.relay
    rig.host.script = refuse_spam
    start(rig, min_recipients=10, pause_spam_refusals="50%")
    shop, club = rig.customer("shop"), rig.customer("club")
    node.command("account", "update", "shop", "--reports", "events")
    rig.send(shop, *["spam"] * 12)
    wait_for("the warning", lambda: "refusals for spam: 12 of 12" in node.notes("account_reported"))
    rig.send(club, "ok", domain="near.test")
    rig.settle()
    rig.equal("the state without other mail there", account(rig, "shop")["state"], "active")
    rig.send(club, "ok")
    wait_for("the leader's decision", lambda: account(rig, "shop")["pause"])
    shown = account(rig, "shop")
    rig.equal("the confirmed refusals", shown["results"]["confirmed_spam_refusals"], 12)
    rig.equal("the pause", (shown["pause"] or {}).get("reason"),
              "refusals for spam: 12 of 12 recipients (100%) today")
    rig.equal("the other account", account(rig, "club")["results"]["reported"], False)


def test_sudden_volume_and_revocation(rig: StatsRig) -> None:
    node = rig.relay
    start(rig, min_key_recipients=10)
    shop = rig.customer("shop")
    noon = datetime.datetime.now(datetime.UTC).replace(hour=12)
    for day in (1, 2, 3):
        rig.start_at(noon + datetime.timedelta(days=day))
        rig.send(shop, "ok", "ok")
    rig.start_at(noon + datetime.timedelta(days=9))
    fresh, spare = Application(node, "shop", "send"), Application(node, "shop", "send")
    kept = rig.send(fresh, *["later"] * 12) + rig.send(spare, "later")
    stolen = rig.send(shop, *["later"] * 9)
    rig.equal("warnings below the threshold", node.notes("key_surge"), "")
    stolen += rig.send(shop, "later")
    wait_for("the warning", lambda: shop.id in node.notes("key_surge"))
    rig.check("no warning for the new key", fresh.id not in node.notes("key_surge"))
    rig.equal("the state by default", account(rig, "shop")["state"], "active")

    node.command("key", "revoke", spare.id)
    rig.equal("held mail after a script's revocation", node.held(), {})
    rule = node.run("queue", "hold", "--user", shop.id, "--for", "1h", "--dry-run")
    names_user = f"not set: hold --user {shop.id} " in rule.stdout
    rig.check("a rule cannot lose the user", names_user, rule)
    window = Window(rig.program, "key", "revoke", shop.id, "--server", node.url, columns=160)
    rig.callback(window.close)
    for question in ("Revoke the key", "queued mail for 10 recipients of 2 messages"):
        window.shows(question)
        window.press("y\n")
    window.shows("Held 10 recipients")
    wait_for("the key's mail on hold", lambda: set(node.held()) == set(stolen))
    wait_for("the end of the warning", lambda: not node.notes("key_surge"))
    node.command("queue", "drop", "--user", shop.id, "--yes")
    queued = {to for message in node.get("/v1/queue")["messages"]
              for delivery in message["deliveries"] for to in delivery["recipients"]}
    rig.equal("the other keys' mail", queued, set(kept))
    node.command("key", "revoke", fresh.id, "--hold")
    wait_for("the mail that a script holds", lambda: set(node.held()) == set(kept[:12]))


def test_created_keys_and_shared_names(rig: StatsRig) -> None:
    node = rig.relay
    rig.start()
    shop, club = rig.customer("shop"), rig.customer("club")
    stolen = Application(node, "shop", "manage")

    def create(creator: Application, role: str) -> Application:
        key = creator.request("/v1/keys", {"name": "app", "role": role}).json
        created = copy.copy(shop if creator.account == "shop" else club)
        created.id = key["id"]
        created.credentials = {"Authorization": f"Bearer {key['token']}"}
        return created

    child = create(stolen, "manage")
    grandchild = create(child, "send")
    spam = rig.send(grandchild, "later")
    rig.send(create(Application(node, "club", "manage"), "send"), "later")
    refused = node.run("queue", "drop", "--user", "app", "--yes")
    rig.check("a name of two accounts", refused.returncode != 0 and "club, shop" in refused.stderr,
              refused)
    rig.equal("the name in one account",
              node.ask("queue drop --user app --account club --yes")["messages"], 1)

    told = node.run("key", "revoke", stolen.id).stderr
    rig.check("the created keys are named", child.id in told and grandchild.id in told, told)
    rig.equal("a created key stays active", child.request("/v1/whoami").status, 200)
    node.command("key", "revoke", stolen.id, "--created-keys", "--hold")
    rig.equal("the keys afterwards",
              [key.request("/v1/whoami").status for key in (child, grandchild, shop)],
              [401, 401, 200])
    wait_for("the created key's mail on hold", lambda: set(node.held()) == set(spam))

    # An account has at most 100 keys, so new keys replace the two ended keys of this chain.
    first = Application(node, "club", "manage")
    second = create(first, "manage")
    third = create(second, "manage")
    fourth = create(third, "manage")
    last = create(fourth, "send")
    for ended in (second, fourth):
        node.command("key", "revoke", ended.id)
    for _ in range(100):
        spare = first.request("/v1/keys", {"name": "spare", "role": "send"}).json["id"]
        first.request(f"/v1/keys/{spare}", method="DELETE")
    listed = node.command("key", "list", "--all")
    rig.check("the forgotten keys", not any(line.startswith((second.id, fourth.id))
                                            for line in listed.splitlines()), listed)
    told = node.run("key", "revoke", first.id, "--created-keys").stderr
    rig.check("the keys beyond a gap are named", third.id in told and last.id in told, told)
    node.command("key", "revoke", fourth.id, "--created-keys")
    rig.equal("the keys after their forgotten creator's revocation",
              [key.request("/v1/whoami").status for key in (third, last)], [200, 401])


def test_keys_that_cannot_be_listed(rig: StatsRig) -> None:
    """A failed listing prevents the revocation only with --created-keys."""
    methods: list[str] = []

    class Refusing(http.server.BaseHTTPRequestHandler):
        def do_GET(self) -> None:
            methods.append(self.command)
            self.send_error(403)

        def do_DELETE(self) -> None:
            self.do_GET()

    server = rig.enter_context(http.server.HTTPServer((LOOPBACK, 0), Refusing))
    threading.Thread(target=server.serve_forever, daemon=True).start()
    rig.callback(server.shutdown)
    command = [rig.program, "key", "revoke", "PH" + "A" * 18,
               "--server", f"http://{LOOPBACK}:{server.server_port}"]
    for options, expected in ((["--created-keys"], ["GET"]), ([], ["GET", "DELETE"])):
        methods.clear()
        ended = subprocess.run([*command, *options], input="", text=True, capture_output=True,
                               timeout=PATIENCE_SECONDS)
        rig.check(f"a failure with {options}", ended.returncode != 0, ended)
        rig.equal(f"the requests with {options}", methods, expected)


def test_networks(rig: StatsRig) -> None:
    node = rig.relay
    port = node.add_submission()
    pem = node.settings["listener"][-1]["certificate"]
    balanced = node.add_listener(mode="submission", tls="starttls", certificate=pem, key=pem,
                                 proxy_protocol=True, proxy_trusted=["127.0.0.5"])
    node.settings["api"]["proxy_trusted"] = ["127.0.0.1"]
    rig.start()
    far = Application(node, "shop", "manage", "--network", "192.0.2.0/24,127.0.0.5")
    near = Application(node, "shop", "send", "--network", "127.0.0.1")
    inside = {"X-Forwarded-For": "192.0.2.7"}
    for app, forwarded, status in ((far, "192.0.2.7", 200), (far, "192.0.2.7, 198.51.100.1", 403),
                                   (far, "", 403), (near, "", 200), (near, "unknown", 403)):
        headers = {"X-Forwarded-For": forwarded} if forwarded else {}
        rig.equal(f"the status for {forwarded!r}",
                  app.request("/v1/whoami", headers=headers).status, status)
    rig.equal("a claim at the admin port",
              node.request("/v1/whoami", headers=far.credentials | inside).status, 403)

    fields = signed({"id": far.id, "secret": far.secret}, node.api, "GET", "/v2/email/account")
    rig.equal("a signature from inside",
              request(node.api, "/v2/email/account", None, fields | inside).status, 200)
    rig.refused(request(node.api, "/v2/email/account", None, fields), 403, "limited to networks")

    # The balancer's own address is one of the key's networks, and must not count.
    for listener, source, header, code in (
            (port, "127.0.0.5", b"", 235), (port, "127.0.0.6", b"", 535),
            (balanced, "127.0.0.5", b"PROXY TCP4 192.0.2.7 192.0.2.1 4000 587\r\n", 235),
            (balanced, "127.0.0.5", b"PROXY TCP4 198.51.100.1 192.0.2.1 4000 587\r\n", 535),
            (balanced, "127.0.0.5", b"PROXY UNKNOWN\r\n", 535)):
        with Client(listener, source, header) as client:
            client.start_tls()
            rig.equal(f"the sign-in from {source} {header!r}",
                      sasl.plain(client, far.id, far.secret).code, code)

    child = {"name": "child", "role": "send"}
    rig.equal("inherited networks", far.request("/v1/keys", child, inside).json["networks"],
              ["192.0.2.0/24", "127.0.0.5/32"])
    rig.equal("narrower networks",
              far.request("/v1/keys", child | {"networks": ["192.0.2.8"]}, inside).json["networks"],
              ["192.0.2.8/32"])
    for networks, status, words in ((["192.0.2.0/23"], 403, "not within"), ([], 400, "1 to 32"),
                                    (["office"], 400, "is not an address")):
        rig.refused(far.request("/v1/keys", child | {"networks": networks}, inside), status, words)


def test_change_of_networks(rig: StatsRig) -> None:
    node = rig.relay
    port = node.add_submission()
    rig.start()
    shop = rig.customer("shop")
    limited = Application(node, "shop", "manage", "--network", "127.0.0.0/24")
    with Client(port) as client:
        client.start_tls()
        sasl.plain(client, shop.id, shop.secret).must_be(235)
        node.command("key", "update", shop.id, "--network", "192.0.2.0/24")
        rig.equal("the open session", client.say("MAIL FROM:<app@shop.test>").code, 421)
    rig.refused(shop.request("/v1/whoami"), 403, "limited to networks")

    for key, change, status, words in (
            (shop, {"all_networks": True}, 403, "limited to networks itself"),
            (shop, {"networks": ["127.0.0.0/8"]}, 403, "not within"),
            (shop, {}, 400, "either"), (shop, {"networks": []}, 400, "1 to 32"),
            (limited, {"networks": ["127.0.0.9"]}, 409, "its own networks")):
        rig.refused(limited.request(f"/v1/keys/{key.id}", change, method="PATCH"), status, words)
    limited.request(f"/v1/keys/{shop.id}", {"networks": ["127.0.0.1"]}, method="PATCH")
    rig.equal("the key in its new network", shop.request("/v1/whoami").status, 200)
    rig.equal("the networks without a limit",
              node.ask(f"key update {shop.id} --all-networks")["networks"], [])
    rig.check("the audit log", "key changed" in str(node.ask("audit --action updateKey")))
    node.command("key", "revoke", shop.id)
    rig.refused(node.request(f"/v1/keys/{shop.id}", {"all_networks": True}, method="PATCH"), 409,
                "has ended")
