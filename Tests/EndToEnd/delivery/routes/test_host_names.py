"""The name of a route's host: the DNS cache, and the search list."""

import contextlib

import pytest

from kit.next_host import NextHost
from kit.rig import Rig
from kit.system import LOOPBACK, free_port, wait_for

ELSEWHERE = "127.0.0.21"


class NameRig(Rig):
    needs_own_network = True
    leaves_mail_queued = True


@pytest.mark.parametrize("scheme", ["smtp", "http"])
def test_a_host_that_has_moved(rig: NameRig, scheme: str) -> None:
    """The second route shows the cache, which `queue retry` would clear."""
    node = rig.relay
    node.settings["delivery"]["ipv6"] = scheme == "http"
    node.settings["route"] = [
        {"domains": ["first.test"], "via": f"{scheme}://store.test:{free_port()}"},
        {"domains": ["*"], "via": f"smtp://store.test:{rig.host.port}"}]
    rig.dns.ttl_seconds = 600
    rig.dns.put("store.test", "A", ELSEWHERE)
    rig.dns.put("store.test", "AAAA", "::1")
    rig.start()
    node.send("ann@first.test")
    wait_for("the failure", lambda: node.attempts("ann@first.test"))
    rig.dns.put("store.test", "A", LOOPBACK)
    node.send("bob@second.test")
    rig.arrived("bob@second.test")


def test_a_final_dot_turns_the_search_list_off(rig: NameRig) -> None:
    node, port = rig.relay, rig.host.port
    searched = rig.enter_context(contextlib.closing(NextHost(ELSEWHERE, port)))
    (system := rig.folder / "resolv.conf").write_text("search pods.test\noptions ndots:5\n")
    node.launcher = ["unshare", "--mount", "sh", "-c",
                     f'mount --bind {system} /etc/resolv.conf && exec "$0" "$@"']
    node.settings["route"] = [{"domains": ["plain.test"], "via": f"smtp://hub.test:{port}"},
                              {"domains": ["*"], "via": f"smtp://hub.test.:{port}"}]
    rig.dns.put("hub.test", "A", LOOPBACK)
    rig.dns.put("hub.test.pods.test", "A", ELSEWHERE)
    rig.start()
    node.send("ann@plain.test", "bob@dotted.test")
    searched.mail_for("ann@plain.test")
    rig.arrived("bob@dotted.test")
    rig.contains("the settings", node.command("config", "show", "--effective"), "hub.test.:")
