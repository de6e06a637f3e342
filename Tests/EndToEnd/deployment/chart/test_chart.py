"""The Helm chart: what it renders, and its pods' script against a mock of the API server."""

import base64
import contextlib
import itertools
import json
import os
import shutil
import socket
import subprocess
import tomllib
from typing import Any

import pytest
import yaml

from kit.certificates import Certificate
from kit.rig import Rig
from kit.system import (
    LOOPBACK, PATIENCE_SECONDS, ROOT, Listener, free_port, need, run, write_secret)
from operators.membership.scaling_rig import ScalingRig

CHART = ROOT / "Deploy/helm/posthouse"
HELM = shutil.which("helm") or shutil.which(ROOT / ".build/helm/bin/helm")
needs_helm = pytest.mark.skipif(not HELM, reason="needs Helm")
# Values, and words of the refusal.
REFUSED = [
    ("replicas: 2", "needs three pods"),
    ("replica: 5", "replica"),
    ("autoscaling: {minReplicas: 2}", "minReplicas"),
    ("autoscaling: {enabled: true, minReplicas: 10}", "raise maxReplicas"),
    ("{autoscaling: {enabled: true}, resources: null}", "requests.cpu"),
    ("podLabels: {app.kubernetes.io/name: mail}", "app.kubernetes.io/name"),
    ("podAnnotations: {scrape: true}", "scrape"),
    ("nodeSelector: {spot: true}", "spot"),
    ("serviceMonitor: {labels: {shard: 1}}", "shard"),
    ("services: {smtp: {annotations: {internal: true}}}", "internal"),
    ("services: {http: {ports: []}}", "ports"),
    ("imagePullSecrets: [registry]", "imagePullSecrets"),
    ("persistence: {size: 20GB}", "size"),
    ("listeners: [{name: submission-with-tls, port: 465}]", "name"),
    ("listeners: [{name: SMTP, port: 25}]", "name"),
    ("listeners: [{name: a, port: 64000}]", "port"),
    ("listeners: [{name: a, port: 25, tls: true}]", "starttls"),
    ("listeners: [{name: a, port: 25, address: '0.0.0.0:25'}]", "address"),
    ("listeners: [{name: admin, port: 25}]", "is taken"),
    ("listeners: [{name: a, port: 5650}]", "is taken"),
    ("listeners: [{name: a, port: 25}, {name: a, port: 26}]", "is taken"),
    ("listeners: [{name: a, port: 25}, {name: b, port: 25}]", "is taken"),
]


def render(*values: str, release: str = "posthouse") -> dict[str, Any]:
    """The objects by kind and name."""
    text = run(ROOT, HELM, "template", release, str(CHART), *(f"--set={v}" for v in values))
    return {f"{item['kind']}/{item['metadata']['name']}": item for item in yaml.safe_load_all(text)}


@needs_helm
def test_acme(rig: Rig) -> None:
    objects = render("acme.names={mail.example.com}", "acme.agree=true", "api.enabled=true")
    settings = tomllib.loads(objects["ConfigMap/posthouse"]["data"]["posthouse.toml"])
    rig.equal("the table", settings["acme"],
              {"listen": "0.0.0.0:8402", "names": ["mail.example.com"], "agree": True})
    rig.equal("the ports with files", ["certificate" in table for table in (
        settings["listener"][0], settings["api"], settings["admin"])], [False, False, True])
    rig.equal("the API port's TLS", settings["api"]["tls"], True)
    [pod] = objects["StatefulSet/posthouse"]["spec"]["template"]["spec"]["containers"]
    rig.check("the pod's port", {"name": "acme", "containerPort": 8402} in pod["ports"])
    for name in "posthouse", "posthouse-api":
        ports = objects[f"Service/{name}"]["spec"]["ports"]
        rig.equal(f"port 80 of {name}", [p["targetPort"] for p in ports if p["port"] == 80],
                  ["acme"])


@needs_helm
def test_chart(rig: Rig) -> None:
    everything = ["autoscaling.enabled=true", "serviceMonitor.enabled=true", "filesSecret=files",
                  "onePodPerMachine=true", "nodeSelector.disk=ssd", "ipv6=true"]
    for values in [], everything:
        run(ROOT, HELM, "lint", "--strict", str(CHART), *(f"--set={v}" for v in values))
    rig.check("a current manifest; run Deploy/kubernetes/generate",
              run(ROOT, "Deploy/kubernetes/generate")
              == (ROOT / "Deploy/kubernetes/posthouse.yaml").read_text().strip())
    version = yaml.safe_load((CHART / "Chart.yaml").read_text())["appVersion"]
    rig.check(f"the version {version}", version in run(ROOT, rig.program, "--version").split())
    plain, full = render(), render(*everything)
    rig.equal("what is off by default", sorted(full.keys() - plain.keys()),
              ["HorizontalPodAutoscaler/posthouse", "ServiceMonitor/posthouse"])
    scaler = render("autoscaling.enabled=true", "autoscaling.by=bottleneck", "resources=null")
    rig.equal("the metrics of scaling by the bottleneck",
              [metric["pods"]["metric"]["name"]
               for metric in scaler["HorizontalPodAutoscaler/posthouse"]["spec"]["metrics"]],
              ["posthouse_nodes_wanted_ratio"])
    for objects, sizes in [(plain, []), (full, []), (render("replicas=0"), ["0"]),
                           (render("replicas=5"), ["5"])]:
        rig.check("no size to roll back to",
                  "replicas" not in objects["StatefulSet/posthouse"]["spec"])
        jobs = [item for item in objects.values() if item["kind"] == "Job"]
        rig.equal("a hook for the size", [
            (job["spec"]["template"]["spec"]["containers"][0]["command"][-1],
             job["metadata"]["annotations"]["helm.sh/hook"]) for job in jobs],
            [(size, "post-install,post-upgrade") for size in sizes])
    for name, folder in ("posthouse-join", "join"), ("posthouse-tls", "tls"):
        (rig.folder / folder).mkdir()
        for key, value in plain[f"Secret/{name}"]["data"].items():
            write_secret(rig.folder / folder / key, base64.b64decode(value))
    fixed = render("fixedOutgoingAddress=true", "listeners[0].name=smtp", "listeners[0].port=25",
                   "listeners[0].tls=false", "listeners[0].nodePort=30025", "allow={10.0.0.0/8}")
    rig.equal("a fixed node port", fixed["Service/posthouse"]["spec"]["ports"],
              [{"name": "smtp", "port": 25, "targetPort": "smtp", "appProtocol": "tcp",
                "nodePort": 30025}])
    rig.equal("ports whose protocol Istio would have to detect", [
        port for item in full.values() if item["kind"] == "Service"
        for port in item["spec"]["ports"] if port.get("appProtocol", port["name"])
        not in ("tcp", "https")], [])
    for objects, needs_pool in (plain, "true"), (full, "true"), (fixed, "false"):
        text = objects["ConfigMap/posthouse"]["data"]["posthouse.toml"]
        rig.check(f"needs_pool = {needs_pool}", f"needs_pool = {needs_pool}" in text)
        (rig.folder / "zone").write_text("eu-1a\n")
        rig.relay.path.write_text(text.replace("@POD@", "posthouse-2").replace(
            "/var/lib/posthouse", "").replace('= "/', f'= "{rig.folder}/'))
        warnings = subprocess.run([rig.program, "check", "config", "--config", rig.relay.path],
                                  capture_output=True, text=True, check=True).stderr
        rig.check("a whole chain of certificates", "issuer" not in warnings, warnings)


@needs_helm
def test_odd_values(rig: Rig) -> None:
    """What Kubernetes or a node would refuse later is put right, or refused by Helm."""
    def template(values: str) -> subprocess.CompletedProcess[str]:
        return subprocess.run([HELM, "template", "posthouse", CHART, "-f", "-"], input=values,
                              capture_output=True, text=True, timeout=PATIENCE_SECONDS)

    for values, words in REFUSED:
        ended = template(values)
        rig.check(f"a refusal of {values}", ended.returncode and words in ended.stderr,
                  ended.stderr)
    ended = template("""{enabled: true, terminationGracePeriodSeconds: 1000000, filesSecret: "1",
        join: {existingSecret: "2"}, tls: {existingSecret: "no"}, persistence: {storageClass: "3"},
        services: {smtp: {type: null}, http: {type: null}}}""")
    rig.equal("no complaint about odd values", ended.stderr, "")
    spec = next(item["spec"] for item in yaml.safe_load_all(ended.stdout)
                if item["kind"] == "StatefulSet")
    pod = spec["template"]["spec"]
    rig.equal("a large number", pod["terminationGracePeriodSeconds"], 1000000)
    rig.equal("names that stay text",
              [volume["secret"]["secretName"] for volume in pod["volumes"] if "secret" in volume]
              + [spec["volumeClaimTemplates"][0]["spec"]["storageClassName"]],
              ["2", "no", "1", "3"])
    names = [key.removeprefix("StatefulSet/") for release in ("1st", "m" * 52 + "a", "m" * 52 + "b")
             for key in render(release=release) if key.startswith("StatefulSet/")]
    rig.equal("a name for each release", len(set(names)), 3)
    rig.check("names that Kubernetes takes",
              all(name[0].isalpha() and len(name) <= 52 for name in names), str(names))


class Pod:
    """Runs the chart's script. A stand-in for posthouse notes its call, and ends as it is told."""

    def __init__(self, rig: ScalingRig) -> None:
        self.folder, self.port = rig.folder, free_port()
        self.certificate = Certificate("localhost")
        # The API server's objects by the last part of their path. It refuses all else.
        self.objects: dict[str, object] = {}
        self.calls = self.folder / "calls"
        rig.enter_context(contextlib.closing(Listener(LOOPBACK, self.port, self._serve)))
        (self.folder / "token").write_text("the-token")
        (self.folder / "ca.crt").write_bytes(self.certificate.chain)
        (self.folder / "pod").write_text((CHART / "files/pod").read_text())
        (self.folder / "posthouse.toml").write_text('name = "@POD@"')
        (self.folder / "etc").mkdir()
        (self.folder / "posthouse").write_text(
            '#!/bin/sh\nif [ "$2" = status ]; then echo "$STATUS"; exit 11; fi\n'
            'if [ "$2 $5" = "health -o" ]; then echo "$HEALTH"; exit 10; fi\n'
            f"echo $1 $2 >>{self.calls}; exit $CODE")
        (self.folder / "posthouse").chmod(0o755)

    def _serve(self, connection: socket.socket) -> None:
        with self.certificate.server_context().wrap_socket(connection, server_side=True) as tls:
            with tls.makefile(newline="") as lines:
                head = "".join(itertools.takewhile(str.strip, lines))
                body = lines.read(int(head.partition("Content-Length:")[2].split()[0]))
            method, path = head.split()[:2]
            found = self.objects.get(path.rpartition("/")[2])
            is_granted = found is not None and "Bearer the-token\r\n" in head
            if is_granted and method == "DELETE":
                with self.calls.open("a") as calls:
                    print("delete", path, file=calls)
            if is_granted and method == "PATCH":
                with self.calls.open("a") as calls:
                    print(*(f"{step['op']} {step['value']}" for step in json.loads(body)),
                          file=calls)
            status = "200 OK" if is_granted else "403 Forbidden"
            tls.sendall(f"HTTP/1.0 {status}\r\n\r\n{json.dumps(found)}".encode())

    def run(self, verb: str, ordinal: int = 4, **variables: str) -> list[str]:
        self.calls.write_text("")
        here = str(self.folder)
        subprocess.run(["bash", self.folder / "pod", *verb.split()], check=True,
                       capture_output=True, timeout=PATIENCE_SECONDS, env={
            "PATH": f"{here}:{os.environ['PATH']}", "ETC": f"{here}/etc", "VOLUME": here,
            "ACCOUNT": here, "LOG": f"{here}/log", "TRIES": "1", "PAUSE_SECONDS": "0",
            "KUBERNETES_SERVICE_HOST": "localhost", "KUBERNETES_SERVICE_PORT": str(self.port),
            "POD": f"mail-{ordinal}", "NAMESPACE": "n", "MACHINE": "m1", "ZONE": "", "CODE": "0",
            "READS_NODES": "true", "DELETES_CLAIM": "true", "LEAVE_SECONDS": "9", **variables})
        return self.calls.read_text().splitlines()

    def set_size(self, size: int, pods: int) -> None:
        self.objects["scale"] = {"spec": {"replicas": size} if size else {},
                                 "status": {"replicas": pods}}

    def zone(self, **variables: str) -> str:
        self.run("start", **variables)
        return (self.folder / "zone").read_text().strip()


def test_hooks(rig: Rig) -> None:
    need({"openssl": "openssl"})
    pod = Pod(rig)
    rig.equal("no zone without the API server", pod.zone(), "")
    pod.objects["m1"] = {"metadata": {"labels": {}}}
    rig.equal("the machine as its zone", pod.zone(), "m1")
    rig.equal("the pod's label", pod.zone(ZONE="eu-1b"), "eu-1b")
    pod.objects["m1"] = {"metadata": {"labels": {"topology.kubernetes.io/zone": "eu-1a"}}}
    rig.equal("the machine's label", pod.zone(), "eu-1a")
    pod.objects = {"data-mail-4": {}}
    rig.equal("the zone of the last start", pod.zone(), "eu-1a")
    rig.equal("the name", (rig.folder / "etc/posthouse.toml").read_text(), 'name = "mail-4"')
    rig.equal("a restart without the API server", pod.run("stop"), [])
    for spec in {"replicas": 5}, {"replicas": 2}, {}:
        pod.objects["scale"] = {"spec": spec, "status": {"replicas": 4}}
        rig.equal(f"no removal at {spec}", pod.run("stop"), [])
    pod.objects["scale"] = {"spec": {"replicas": 4}, "status": {"replicas": 9}}
    rig.equal("a pod that stays", pod.run("stop", 3), [])
    for is_always_needed, calls in (False, ["cluster health"]), (True, []):
        health = {"quorum": True, "stop": {"allowed": False, "always_needed": is_always_needed}}
        rig.equal("a wait only where it can help, and a stop even after a refusal",
                  pod.run("stop", 0, HEALTH=json.dumps(health), CODE="10"), calls)
    rig.equal("a removal", pod.run("stop"),
              ["cluster leave", "delete /api/v1/namespaces/n/persistentvolumeclaims/data-mail-4"])
    rig.equal("no deletion before the removal", pod.run("stop", CODE="75"), ["cluster leave"])
    rig.equal("no deletion on request", pod.run("stop", DELETES_CLAIM="false"), ["cluster leave"])
    pod.certificate = Certificate("localhost")
    rig.equal("no trust in another certificate", pod.run("stop"), [])


def test_sizes(rig: Rig) -> None:
    """The pods undo a size that nobody has asked for, or that leaves a member without a pod."""
    need({"openssl": "openssl"})
    pod = Pod(rig)
    node = rig.relay
    node.settings["node"] |= {"name": "mail-6", "zone": "mail-20"}
    node.start()
    status = node.command("cluster", "status", "-o", "json")
    pod.objects["scale?fieldManager=posthouse"] = {}
    for what, size, pods, looks, members, calls in [
        ("a first pod", 1, 1, 1, "", ["test 1 add 3"]),
        ("a fall to one pod", 1, 7, 1, status, ["test 1 add 7"]),
        ("a member without a pod", 6, 6, 2, status, ["test 6 add 7"]),
        ("such a member, seen once", 6, 6, 1, status, []),
        ("pods that are still leaving", 3, 4, 2, status, []),
        ("a pod for each member", 7, 7, 2, status, []),
        ("pods that have yet to join", 9, 9, 2, status, []),
        ("a stopped cluster", 0, 3, 2, status, []),
    ]:
        pod.set_size(size, pods)
        rig.equal(f"for {what}", pod.run("watch", 0, LOOKS=str(looks), STATUS=members), calls)
    rig.equal("the value's size", pod.run("resize 5"), ["add 5"])
    owned = {"fieldsV1": {"f:spec": {"f:replicas": {}}}}
    helm = {"manager": "helm", **owned}
    for what, size, owners, calls in [
        ("a removed field", 1, [], ["test 1 add 7"]),
        ("kubectl scale", 3, [helm, {"manager": "kubectl", **owned, "subresource": "scale"}],
         ["cluster leave"]),
        ("kubectl edit", 3, [{"manager": "helm"}, {"manager": "kubectl-edit", **owned}],
         ["cluster leave"]),
        ("a rollback", 3, [helm], ["test 3 add 7"]),
    ]:
        pod.set_size(size, 7)
        pod.objects["mail"] = {"metadata": {"managedFields": owners}}
        rig.equal(f"after {what}", pod.run("stop", STATUS=status, DELETES_CLAIM="false"), calls)
    del pod.objects["scale?fieldManager=posthouse"]
    rig.equal("a handover if the size cannot be restored",
              pod.run("stop", STATUS=status, DELETES_CLAIM="false"), ["cluster leave"])
