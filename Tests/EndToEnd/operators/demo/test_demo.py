"""The demo as a stranger meets it: in a terminal, with the console's API and a board beside it."""

import contextlib
import json
import os
import re
import subprocess
import sys
from typing import Any
from urllib.parse import urlencode

import pytest

from kit.http_client import request
from kit.rig import Rig
from kit.system import (
    LOOPBACK, PATIENCE_SECONDS, ROOT, Daemon, free_port, is_listening, need, wait_for)
from kit.window import Window

# No account of the demo gets that many complaints.
RARE = ("Complaints of reported accounts",)
BUSY_ROWS = ("", "Providers", "Accounts", "Zones")
NOBODY = 65534


class Demo:
    def __init__(self, rig: Rig) -> None:
        self.window = rig.enter_context(contextlib.closing(Window(
            rig.program, "demo", "--load", "10", "--dir", str(rig.folder / "demo"),
            columns=200, rows=50)))
        self.window.shows("Ends with Ctrl-C", scrolled=True)
        text = self.window.all_text
        (self.console, self.admin_key), (_, self.shop_key) = re.findall(
            r"http://(\S+)/#key=(\S+)", text)
        self.nodes = re.findall(r"(?m)^\w +\d+ +\S+ +http://(\S+)$", text)

    def get(self, path: str, key: str = "") -> Any:
        headers = {"Authorization": f"Bearer {key or self.admin_key}"}
        return request(self.console, path, headers=headers).json


class Prometheus:
    def __init__(self, rig: Rig, targets: list[str]) -> None:
        port = free_port()
        self.address = f"{LOOPBACK}:{port}"
        settings = rig.folder / "prometheus.yml"
        settings.write_text(json.dumps({
            "global": {"scrape_interval": "2s", "evaluation_interval": "2s"},
            "rule_files": [str(ROOT / "Deploy/prometheus/alerts.yml")],
            "scrape_configs": [
                {"job_name": "posthouse", "static_configs": [{"targets": targets}]}]}))
        rig.callback(Daemon(
            "prometheus", f"--config.file={settings}", f"--web.listen-address={self.address}",
            f"--storage.tsdb.path={rig.folder / 'series'}").kill)
        wait_for("Prometheus", lambda: is_listening(port)
                 and request(self.address, "/-/ready").status == 200)

    def ask(self, query: str) -> list[dict[str, Any]]:
        query = query.replace("$job", "posthouse").replace("$__rate_interval", "30s")
        query = query.replace("$namespace", "").replace("$service", "")
        return list(request(self.address, f"/api/v1/query?{urlencode({'query': query})}")
                    .json["data"]["result"])


def scenery(rig: Rig, demo: Demo) -> None:
    for words in ("bigmail says", "inboxly blocks one address", "Posthouse has paused",
                  "bounced it later", "pressed \"spam\""):
        demo.window.shows(words, scrolled=True)
    rig.equal("the accounts", {a["name"]: a["state"] for a in demo.get("/v1/accounts")["accounts"]},
              {"app": "active", "club": "paused", "gazette": "active", "shop": "active"})
    rig.equal("the blocked address", [
        source["source"] for source in demo.get("/v1/why?domain=inboxly")["sources"]
        if source["state"] == "blocked"], ["127.0.0.22"])
    waiting = demo.get("/v1/queue?to=dana.whitfield@miller-tools.example")
    rig.check("the invoice to wait", "Mailbox is full" in json.dumps(waiting), waiting)
    rig.equal("the customer's key", demo.get("/v1/whoami", demo.shop_key)["account"], "shop")
    hook = demo.get("/v1/webhooks", demo.shop_key)["webhooks"][0]["id"]
    wait_for("a confirmed request", lambda: '"status": 204' in json.dumps(
        demo.get(f"/v1/webhooks/{hook}/attempts", demo.shop_key)))
    records = demo.get("/v1/domains/shop.example", demo.shop_key)["records"]
    rig.equal("the shop's records", {record["dns"] for record in records}, {"fits"})
    rig.check("the console", "<html" in request(demo.console, "/").text)
    rig.check("no word of the customers' mail", "arrived at the sink" not in demo.window.all_text)


def own_mail(rig: Rig, demo: Demo) -> None:
    """Whatever its domain, it stays on this machine."""
    mail = {"from": "you@client.example", "to": "them@example.com", "subject": "hi", "text": "Hi."}
    rig.equal("the answer", request(demo.console, "/v1/messages", mail).status, 202)
    demo.window.shows('arrived at the sink: .* to <them@example.com>: "hi"', scrolled=True)


def other_user(rig: Rig, demo: Demo) -> None:
    if os.geteuid() != 0:
        print("skipped part: another user at the demo's console needs root")
        return
    script = ("import socket, sys; print(socket.create_connection((sys.argv[1], int(sys.argv[2])))"
              ".makefile().readline())")
    ended = subprocess.run([sys.executable, "-c", script, *demo.console.split(":")], user=NOBODY,
                           capture_output=True, text=True, timeout=PATIENCE_SECONDS, cwd="/")
    rig.equal("the answer to another user", ended.stdout.strip(), "HTTP/1.1 403 Forbidden")


def board(rig: Rig, prometheus: Prometheus) -> None:
    """Each query runs. Those of providers, accounts and zones find something."""
    row = ""
    for panel in json.loads((ROOT / "Deploy/grafana/posthouse.json").read_text())["panels"]:
        row = panel["title"] if panel["type"] == "row" else row
        queries = [target["expr"] for target in panel.get("targets", [])]
        for query in queries:
            prometheus.ask(query)
        if queries and row in BUSY_ROWS and panel["title"] not in RARE:
            with rig.case(panel["title"]):
                wait_for("a series", lambda: prometheus.ask(queries[0]))  # noqa: B023
    wait_for("the alert", lambda: prometheus.ask(
        'ALERTS{alertname="PosthouseAccountBraked", account="club", alertstate="firing"}'))


def sickness(rig: Rig, demo: Demo) -> None:
    window = demo.window
    window.press("s")
    window.shows("eu-1c: c SICK")
    window.shows(r"after \d+ s the status says: .*\bc\b", scrolled=True)
    rig.equal("the named nodes", {one["node"] for one in demo.get("/v1/cluster")["reasons"]}, {"c"})
    counts = r"accepted (\d+) +delivered (\d+) +on the way"
    accepted = int(window.shows(counts)[1])
    wait_for("mail to flow", lambda: int(window.shows(counts)[2]) > accepted + 20)
    window.press("s")
    window.shows("node c is well again", scrolled=True)


def faults(rig: Rig, demo: Demo, prometheus: Prometheus) -> None:
    window = demo.window
    watch = rig.enter_context(contextlib.closing(Window(
        rig.program, "cluster", "status", "--watch", "--server", f"http://{demo.console}")))
    watch.shows(r"SLOWEST PROVIDERS.*\n(bigmail|inboxly|corpmail|mailhaven) ")
    rig.figures += watch.text.splitlines() if rig.options.verbose else []
    window.press("hello")
    window.shows(r"eu-1a: a (leads|ready) +eu-1b: b (leads|ready) +eu-1c: c (leads|ready)$")
    own_mail(rig, demo)
    rig.check("pasted text to kill nothing", "kill -9 of" not in window.all_text)

    window.press("l")
    dead = window.shows(r"kill -9 of the leader, node (\w)", scrolled=True)[1]
    window.shows(rf"eu-1{dead}: {dead} DOWN")
    window.shows("all counted mail from before the kill has arrived", scrolled=True)
    watch.shows(rf"(?s)DEGRADED.*^ +{dead} +eu-1{dead} +\w+ +unreachable[^\n]* - +-")
    wait_for("the alert", lambda: prometheus.ask(
        f'ALERTS{{alertname="PosthouseZoneDown", zone="eu-1{dead}"}}'))

    window.press("z")
    window.shows("kill -9 of all of zone eu-1.\n(.*\n)*no majority is left", scrolled=True)
    watch.shows("NO QUORUM")
    window.press("r")
    window.shows(r"eu-1a: a (leads|ready) +eu-1b: b (leads|ready) +eu-1c: c (leads|ready)$")
    # The nodes are healthy and mail flows again, but the demo's staged problems remain.
    watch.shows("ACTION NEEDED")


@pytest.mark.long
def test_tour(rig: Rig) -> None:
    need({"prometheus": "prometheus"})
    demo = Demo(rig)
    prometheus = Prometheus(rig, demo.nodes)
    other_user(rig, demo)
    scenery(rig, demo)
    board(rig, prometheus)
    sickness(rig, demo)
    faults(rig, demo, prometheus)
    demo.window.press("q")
    rig.equal("the exit code", demo.window.wait(), 0)
    last = demo.window.shows(r"accepted (\d+), delivered (\d+), lost 0, duplicates \d+\Z")
    rig.check("all mail to arrive", last[1] == last[2] != "0", last[0])
    rig.check("the terminal's usual modes", demo.window.echoes)
    rig.check("no live line to stay", "[q] quit" not in demo.window.all_text)
    rig.figures += demo.window.all_text.splitlines() if rig.options.verbose else []
