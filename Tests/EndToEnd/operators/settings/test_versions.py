"""Versions: storing, comparing, going back, and what they may show."""

import base64
import os
import socket
from concurrent.futures import ThreadPoolExecutor

from kit.certificates import Certificate
from kit.node import Table
from kit.smtp_client import Client
from kit.system import LOOPBACK, free_port, is_listening, wait_for
from operators.settings.settings_rig import (
    APPLY, ROLLBACK, SettingsRig, apply, change, insist, request, route, status, verdicts,
    version)

PASSWORD = "the-password-of-a-smart-host"
ALL_APPLIED = dict.fromkeys("abc", "applied")


def with_password(settings: Table) -> Table:
    smart = {"domains": ["other.test"], "via": "smtp://smart.test:587", "user": "relay",
             "password": PASSWORD, "tls": "verify"}
    return {**settings, "route": [smart, *settings["route"]]}


def test_versions(rig: SettingsRig) -> None:
    rig.cluster()
    rig.start()
    a, b, c = rig.relays
    with rig.case("a dry run"):
        found = apply(a, route(rig.host), dry_run=True)
        rig.equal("the verdicts", verdicts(found), dict.fromkeys("abc", "accepts"))
        rig.equal("versions", len(b.get("/v1/config/history")["versions"]), 1)
    with rig.case("all obey when the answer comes"):
        for number, (node, host) in enumerate([(a, rig.host), (b, rig.other), (c, rig.host)], 2):
            found = apply(node, with_password(route(host)) | {"delivery": {"expire": f"{number}d"}})
            rig.equal("the verdicts", verdicts(found), ALL_APPLIED)
            rig.equal("the versions", [version(relay) for relay in rig.relays], [number] * 3)
            rig.equal("notes", [status(relay) for relay in rig.relays], [{}] * 3)
            rig.goes_to(host, *rig.relays)
    with rig.case("secrets"):
        rig.has_nowhere(PASSWORD.encode())
        for path in ("/v1/config", "/v1/config/effective", "/v1/config/history", "/v1/audit"):
            rig.check(f"no secret at {path}", PASSWORD not in b.request(path).text)
        bundle = change(b, "/v1/config/export", {})["bundle"]
        rig.check("the secret in the export", PASSWORD.encode() in base64.b64decode(bundle))
        rig.check("the export audited", "exportConfig" in b.request("/v1/audit").text)
        rig.check("no new version", change(c, APPLY, {"bundle": bundle})["unchanged"])
    two_operators(rig)
    with rig.case("rollback"):
        found = change(c, ROLLBACK, {"version": 3})
        rig.equal("a new version", (found["version"], verdicts(found)), (6, ALL_APPLIED))
        rig.goes_to(rig.other, a)
        history = a.get("/v1/config/history")["versions"]
        rig.equal("the history", [row["version"] for row in history], [6, 5, 4, 3, 2, 1])
        rig.refused(insist(a, ROLLBACK, {"version": 7}), 404, "keeps 1 to 6")
    with rig.case("more copies than nodes"):
        rig.refused(insist(a, APPLY, request({"cluster": {"copies": 4}})), 422, "copies")


def two_operators(rig: SettingsRig) -> None:
    def attempt(number: int) -> int:
        settings = route(rig.host) | {"relay": {"max_recipients": 100 + number}}
        return insist(rig.relays[number], APPLY, request(settings, base=4)).status

    with rig.case("two operators"), ThreadPoolExecutor() as pool:
        rig.equal("the answers", sorted(pool.map(attempt, range(3))), [200, 409, 409])
        rig.refused(insist(rig.relay, APPLY, request(route(rig.other), base=4)), 409, "version 5")


def test_single(rig: SettingsRig) -> None:
    node = rig.relay
    rig.start()
    port = node.port = free_port()
    pem = Certificate("relay.test").pem()
    tls = {"tls": "starttls", "certificate": "relay.pem", "key": "relay.pem"}
    first = route(rig.host) | {"listener": [{"address": f"{LOOPBACK}:{port}", **tls}]}
    with rig.case("a listener with its certificate"):
        rig.equal("the verdict", verdicts(apply(node, first, {"relay.pem": pem})), {"a": "applied"})
        node.settings["listener"] = []
        node.restart()
        with Client(port) as client:
            client.start_tls()
        rig.goes_to(rig.host, node)
        rig.has_nowhere(pem.split(b"PRIVATE KEY-----\n")[1][:60])
    with rig.case("bad input"):
        rig.refused(node.request(APPLY, request({"relay": {"alow": []}})), 422, "alow")
        rig.refused(node.request(APPLY, request(first, {"relay.pem": b"no"})), 422, "relay.pem")
        rig.refused(node.request(APPLY, request(first)), 422, "relay.pem")
        rig.refused(node.request(APPLY, {"bundle": "AAAA"}), 400, "bundle")
        rig.refused(node.request(APPLY, request(first, {"relay.pem": os.urandom(3_300_000)})),
                    422, "3 MiB")
        huge = {"Content-Type": "application/json", "Content-Length": "100000000"}
        rig.refused(node.request(APPLY, b"", huge), 413, "too_large")
        rig.equal("the version", version(node), 2)
    moved = route(rig.host) | {"listener": [{"address": f"0.0.0.0:{port}"}]}
    with rig.case("a listener stays if its port cannot move"):
        with socket.create_server(("127.0.0.3", port)):
            rig.equal("the verdict", verdicts(apply(node, moved)), {"a": "refuses"})
            wait_for("the old listener", lambda: is_listening(port))
        wait_for("another attempt", lambda: version(node) == 3)
        rig.goes_to(rig.host, node)
    with rig.case("a change that needs a restart"):
        found = apply(node, moved | {"history": {"enabled": False}})
        rig.equal("the keys", found["nodes"][0]["restart"], ["history.enabled"])
        rig.says(node, "restart_needed", "history.enabled")
        node.restart()
        rig.equal("notes", status(node), {})
        rig.refused(node.request("/v1/events"), 409, "keeps no history")
