"""Behind HAProxy with the file of Deploy/haproxy, a node knows each client's own address."""

import contextlib
import http.client
import re
import socket
from collections.abc import Iterator

import pytest

from kit.messages import HELO, MESSAGE
from kit.node import TOKEN
from kit.smtp_client import Client, tls_context
from kit.system import LOOPBACK, PATIENCE_SECONDS, wait_for
from smtp.access.balancer_rig import ALLOWED, BalancerRig

OTHER = "127.0.0.8"
# Changes of the sample, as patterns and their replacements.
CHECK_BY_SMTP = {r"(backend submission\n)( +server a \S+ send-proxy-v2) track \S+":
                 r"\1    option smtpchk EHLO x.test\n\2 check check-send-proxy"}
VERSION_1 = {"proxy-v2-options crc32c ": "", "send-proxy-v2": "send-proxy"}


def metric(rig: BalancerRig, name: str) -> float:
    admin = http.client.HTTPSConnection(rig.relay.admin, context=tls_context())
    with contextlib.closing(admin):
        admin.request("GET", "/metrics", headers={"Authorization": f"Bearer {TOKEN}"})
        series = re.findall(r"(?m)^(\w.*) (\S+)$", admin.getresponse().read().decode())
    return float(dict(series)[f"posthouse_{name}"])


def clients(rig: BalancerRig, source: str) -> Iterator[Client]:
    """Without TLS, with STARTTLS, with implicit TLS, and at the submission port."""
    for port, starts_tls in (25, False), (25, True), (465, False), (587, True):
        with Client(rig.front[port], source, tls=tls_context() if port == 465 else None) as client:
            if starts_tls:
                client.start_tls()
            yield client


@pytest.mark.parametrize("changes", [{}, CHECK_BY_SMTP, CHECK_BY_SMTP | VERSION_1],
                         ids=["sample", "check_by_smtp", "version_1"])
def test_haproxy(rig: BalancerRig, changes: dict[str, str]) -> None:
    node = rig.relay
    rig.start()
    # The lines of the start are in the log before the line of this delivery.
    with Client(node.port, ALLOWED) as client:
        rig.deliver(client)
    node.wait_for_log("delivery attempt")
    count = len(node.daemon.lines)
    rig.start_haproxy(changes)
    with rig.case("checks find the node up, and leave no line in the log"):
        wait_for("the checks", lambda: rig.column("status") == ["UP"] * 3
                 and rig.column("check_status") == ["L7OK", "", "L7OK" if changes else ""])
        # /readyz learns of a drain first, so the sample's other ports follow its check.
        rig.equal("tracked", rig.column("tracked"), ["", "smtp/a", "" if changes else "smtp/a"])
        if changes == CHECK_BY_SMTP:
            wait_for("three probes", lambda: metric(rig, 'smtp_probes_total{kind="local"}') >= 3)
        rig.equal("new lines", node.daemon.lines[count:], [])
        for reason in "missing", "malformed", "timeout", "untrusted", "checksum", "cut_off":
            rig.equal(reason, metric(rig, f'proxy_refused_total{{reason="{reason}"}}'), 0)
    with rig.case("Received, the log and the rules have the client's address"):
        for client in clients(rig, ALLOWED):
            rig.contains("Received", rig.deliver(client).values("Received")[0],
                         f"from {HELO} ([{ALLOWED}])")
        wait_for("four lines", lambda: len(node.daemon.find(
            "accepted", f'"client":"{ALLOWED}"', f'"balancer":"{LOOPBACK}"')) == 4)
        rig.equal("the codes for another client", [client.submit(MESSAGE, "b@far.test").code
                                                   for client in clients(rig, OTHER)],
                  [550, 550, 550, 530])
    if changes == CHECK_BY_SMTP:
        node.stop()
        wait_for("the failed checks", lambda: rig.column("status") == ["DOWN"] * 3)


def test_refused_connections(rig: BalancerRig) -> None:
    def answers(source: str) -> Iterator[bytes]:
        for header in f"PROXY TCP4 {ALLOWED} {LOOPBACK} 1 25\r\n", "", "EHLO x\r\n":
            with socket.create_connection(address, PATIENCE_SECONDS, (source, 0)) as connection:
                try:
                    connection.sendall(header.encode())
                    yield connection.recv(4)
                except ConnectionError:
                    yield b""

    node, address = rig.relay, (LOOPBACK, rig.back["a"][25])
    rig.start()
    rig.equal("the answers to an untrusted peer", list(answers(OTHER)), [b""] * 3)
    rig.equal("the answers to the balancer", list(answers(LOOPBACK)), [b"220 ", b"", b""])
    for reason in "timeout", "missing":
        node.wait_for_log(f'"reason":"{reason}"')
    [line] = node.daemon.find("untrusted")
    rig.contains("the only line", line, '"reason":"untrusted"', f'"peer":"{OTHER}"')
    rig.equal("the count", metric(rig, 'proxy_refused_total{reason="untrusted"}'), 3)
