"""The alerts and the board, checked by promtool and against a real node's metrics."""

import json
import re
import subprocess
from pathlib import Path

import yaml

from kit.system import LOOPBACK, PATIENCE_SECONDS, free_port, need, wait_for
from operators.admin_rig import AdminRig

ROOT = Path(__file__).resolve().parents[4]
ALERTS = ROOT / "Deploy/prometheus/alerts.yml"
SELECTOR = re.compile(r"\b((?:posthouse|process)_\w+)(\{.*?\})?")
# Tests/EndToEnd/operators/demo checks these, in a cluster with zones, accounts and providers.
NEEDS_SCENERY = re.compile(r"posthouse_(zone_|site_delivery|account_(?!webhook)|accounts|site_recip)")


def promtool(rig: AdminRig, *words: str, content: str = "") -> None:
    ended = subprocess.run(["promtool", *words], input=content, capture_output=True, text=True,
                           timeout=PATIENCE_SECONDS)
    rig.check(f"promtool {words[:2]} to pass: {ended.stdout}{ended.stderr}", ended.returncode == 0)


def metrics_of_everything(rig: AdminRig) -> str:
    """Some metrics exist only with a certificate, a filter or a webhook."""
    secret = rig.folder / "secret"
    secret.touch(0o600)
    secret.write_text("whsec_" + "A" * 32 + "\n")
    rig.relay.settings["webhook"] = [{"url": f"http://{LOOPBACK}:{free_port()}/",
                                      "secret_file": str(secret)}]
    rig.relay.add_submission()
    port = rig.behind(rig.milter("scanner"))
    rig.start()
    rig.deliver(port)
    for line in ("posthouse_healthy 1", "posthouse_ready 1", "posthouse_webhook_lag_seconds{",
                 "posthouse_history_gaps 0"):
        wait_for(line, lambda: f"\n{line}" in rig.relay.request("/metrics").text)
    return rig.relay.request("/metrics").text


def test_monitoring(rig: AdminRig) -> None:
    need({"promtool": "prometheus"})
    promtool(rig, "check", "rules", str(ALERTS))
    promtool(rig, "test", "rules", str(Path(__file__).with_name("alerts_test.yml")))
    alerts = yaml.safe_load(ALERTS.read_text())["groups"][0]["rules"]
    rig.equal("rules that mix clusters", [alert["alert"] for alert in alerts if re.search(
        r"\b(by|on) \((?!job, namespace, service)", alert["expr"])], [])
    sections = re.findall(r"(?m)^## (\w+)$", (ROOT / "Docs/Reference/Alerts.md").read_text())
    rig.equal("the runbook's sections", sections, [alert["alert"] for alert in alerts])
    rig.equal("links to them", [alert["annotations"]["runbook"] for alert in alerts],
              [f"Docs/Reference/Alerts.md#{section.lower()}" for section in sections])

    board = json.loads((ROOT / "Deploy/grafana/posthouse.json").read_text())
    queries = [target["expr"].replace("$__rate_interval", "1m")
               for panel in board["panels"] for target in panel.get("targets", [])]
    rules = [{"record": f"query_{number}", "expr": query} for number, query in enumerate(queries)]
    (rig.folder / "board.yml").write_text(yaml.dump({"groups": [{"name": "b", "rules": rules}]}))
    promtool(rig, "check", "rules", str(rig.folder / "board.yml"))

    metrics = metrics_of_everything(rig)
    promtool(rig, "check", "metrics", content=metrics)
    series = SELECTOR.findall(re.sub(r"(?m)^#.*", "", metrics))
    for query in queries + [alert["expr"] for alert in alerts]:
        for name, labels in SELECTOR.findall(query):
            if NEEDS_SCENERY.match(name) or name == "posthouse_node_symptom":  # see test_flow
                continue
            wanted = re.findall(r'\b(?!job\b|namespace\b|service\b)\w+=".*?"', labels)
            rig.check(f"a series {name}{labels}", any(
                name == found and all(label in has for label in wanted) for found, has in series))
