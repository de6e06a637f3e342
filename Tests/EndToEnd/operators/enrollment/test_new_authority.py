"""The manual's commands replace the CA while mail flows through the supplied haproxy.cfg."""

import re
import shutil
import signal
import threading
from concurrent.futures import ThreadPoolExecutor

import pytest

from kit.messages import MESSAGE
from kit.node import start_all
from kit.smtp_client import Client
from kit.system import LOOPBACK, ROOT, run, wait_for
from smtp.access.balancer_rig import ALLOWED, BalancerRig


def manual(rig: BalancerRig) -> list[str]:
    """Returns the commands of each step. The nodes of the rig share one `ca.pem`."""
    page = (ROOT / "Docs/Guides/NodeCertificates.md").read_text().split("## Replace the CA")[1]
    for old, new in {"/etc/posthouse/pki": "ca", "/root/": "", "posthouse": rig.program}.items():
        page = page.replace(old, new)
    return re.findall(r"(?s)```sh\n(.*?)```", page)


def send(rig: BalancerRig, end: threading.Event) -> list[str]:
    sent: list[str] = []
    while not end.is_set():
        with Client(rig.front[25], ALLOWED) as client:
            client.submit(MESSAGE, to := rig.recipient()).must_be(250)
        sent.append(to)
    return sent


def reload_balancer(rig: BalancerRig) -> None:
    shutil.copyfile(rig.folder / "ca/ca.pem", rig.folder / "balancer.pem")
    before = rig.worker()
    rig.haproxy.process.send_signal(signal.SIGUSR2)
    wait_for("the new worker", lambda: rig.worker() != before)
    check_nodes(rig)


def check_nodes(rig: BalancerRig) -> None:
    for name in "abc":
        wait_for("a check", lambda name=name: rig.column("check_status", name)[0] == "L7OK")
        rig.equal(f"the failed checks of {name}", rig.column("chkfail", name)[0], "0")


@pytest.mark.slow
def test_behind_the_balancer(rig: BalancerRig) -> None:
    rig.cluster()
    for node in rig.relays:
        # An open admin port presents the node's certificate.
        admin = node.settings["admin"]
        del admin["certificate"], admin["key"]
        admin["listen"] = node.admin.replace(LOOPBACK, "0.0.0.0")
    rig.relay.settings["cluster"] |= {"ca_key": str(rig.folder / "ca/ca.key"), "share_ca_key": True}
    start_all(rig.relays)
    rig.relay.daemon.wait_for_line("the cluster keeps the authority")
    shutil.copyfile(rig.folder / "ca/ca.pem", rig.folder / "balancer.pem")
    rig.start_haproxy({rig.pem: str(rig.folder / "balancer.pem")})
    for node in rig.relays:
        node.daemon.wait_for_line("certificate is renewed")
    trust_both, replace_key, trust_new = manual(rig)
    with ThreadPoolExecutor() as pool:
        load = pool.submit(send, rig, end := threading.Event())
        try:
            run(rig.folder, "sh", "-ec", trust_both)
            reload_balancer(rig)
            run(rig.folder, "sh", "-ec", replace_key)
            for node in rig.relays:
                wait_for("the renewal", lambda n=node: n.daemon.find("certificate is renewed")[1:])
            check_nodes(rig)
            run(rig.folder, "sh", "-ec", trust_new)
            reload_balancer(rig)
        finally:
            end.set()
    rig.relays[1].restart()
    rig.host.wait_for(load.result())
    rig.figures.append(f"{len(load.result())} messages")
