"""Runs each settings example of the manual against a wrong certificate and a second customer.

A node gets the example as it is written, in a network where the test plays every host that the
example names. Those hosts have a wrong certificate at first, and must get no credential. With a
valid certificate they must get it, which shows that the test has reached them. Then a customer whom
the example does not mention tries to use the senders, signatures and logins of others.
"""

import contextlib
import ipaddress
import re
import socket
import tomllib
from collections.abc import Iterator
from pathlib import Path
from urllib.parse import urlsplit

import pytest

from delivery.routes.remote_host import REMOTE, Arrival, RemoteHost, own_all_addresses
from kit.application import Application
from kit.certificates import PUBLIC_CA, UNRELATED, Certificate
from kit.guide_examples import CERTIFICATE, blocks, with_files
from kit.http_client import request
from kit.messages import MESSAGE
from kit.node import Node, Table
from kit.rig import Rig
from kit.smtp_client import Client
from kit.system import LOOPBACK, Listener, free_port, run, wait_for, write_secret

# By a text that identifies the example, the reason.
CANNOT_RUN = {
    "join = [": "it describes a node that joins an existing cluster",
    "seeds = [": "it describes one of three nodes, with a certificate of their CA",
    "socks5://": "SOCKS has no TLS, and the pool's mail would wait for the proxies",
}
# By a text that identifies the example, what its page has described before it.
CONTEXT = {
    'sign = "once"': '[[route]]\ndomains = ["*"]\nvia = "smtp://smtp.provider.example"\n',
    "# all but that domain": '[[access]]\ndo = "refuse"\n',
    # The test's hosts have no public addresses, which an account's webhook would need.
    'name = "shop-events"': '[account_webhooks]\nallow = ["192.0.2.0/24"]\n',
}
TABLES = {"domains": "shop.example OK", "users": "ann@example.com OK", "senders": "spam.example OK",
          "virtual": "info@example.com bob@example.com", "transport": "shop.example discard:"}
PORTS = {"smtp": 25, "smtps": 465, "lmtp": 24, "http": 80, "https": 443}
# The domains of the operator and of the first customer.
FOREIGN = ("example.com", "shop.example")
RECIPIENTS = ("jo@far.example", "ann@example.com", "jo@reply.example.com", "jo@shop.example")
EXAMPLES = [*blocks("README.md"), *blocks("Docs/**/*.md")]


class ExampleRig(Rig):
    programs = {"ip": "iproute2"}
    needs_own_network = True
    leaves_mail_queued = True

    def prepare(self) -> None:
        own_all_addresses()
        self.exchanger = self.enter_context(
            contextlib.closing(RemoteHost("smtp", free_port(), UNRELATED)))
        for domain in ("far.example", "mailbox.example", "reply.example.com", *FOREIGN):
            self.dns.put(domain, "A", REMOTE)
        # By scheme, name and port.
        self.hosts: dict[tuple[str, str, int], RemoteHost] = {}

    def configure(self, relay: Node) -> None:
        del relay.settings["route"]
        relay.settings["delivery"]["port"] = self.exchanger.port
        relay.environment["SSL_CERT_FILE"] = write_secret(self.folder / "ca.crt", PUBLIC_CA.chain)

    def play(self, url: str) -> RemoteHost | None:
        """Starts the host of a URL, with a wrong certificate. Other texts have no host."""
        parts = urlsplit(url)
        if parts.scheme not in PORTS or not (name := parts.hostname):
            return None
        key = parts.scheme, name, parts.port or PORTS[parts.scheme]
        if key not in self.hosts:
            address = name
            if not re.fullmatch(r"[\d.]+", name):
                address = str(ipaddress.ip_address(REMOTE) + 1 + len(self.hosts))
                self.dns.put(name, "A", address)
            self.hosts[key] = self.enter_context(contextlib.closing(
                RemoteHost(key[0], key[2], UNRELATED, address=address, client=CERTIFICATE)))
        return self.hosts[key]

    def make_valid(self, hosts: list[RemoteHost]) -> None:
        for (_, name, _), host in self.hosts.items():
            if host in hosts:
                host.certificate = Certificate(name, PUBLIC_CA)
        # A restart ends the pauses after the failures.
        self.relay.restart()
        self.relay.retry()

    def arrivals(self, mark: str) -> Iterator[tuple[RemoteHost, Arrival]]:
        for host in (self.exchanger, *self.hosts.values()):
            yield from ((host, one) for one in host.arrivals if mark.encode() in one.content)

    def finish(self) -> None:
        """The examples redirect and copy mail, so any recipient is right."""
        self.relay.stop()
        self.expect_mail(*self.relay.delivered())


def answer_policy(connection: socket.socket) -> None:
    with connection.makefile("rb") as stream:
        for line in stream:
            if line == b"\n":
                connection.sendall(b"action=DUNNO\n\n")


def install(rig: ExampleRig, text: str) -> Table:
    """Adds the example to the node's settings, with the files, filters and pools that it needs."""
    text = "".join(lines for part, lines in CONTEXT.items() if part in text) + text
    text = re.sub(r"/srv/mail|/var/lib/posthouse-seal|/run/dovecot", str(rig.folder), text)
    example = tomllib.loads(with_files(text, rig.folder))
    for address in sorted({"198.51.100.10", *re.findall(r'"(198\.51\.100\.\d+)"', text)}):
        run(rig.folder, "ip", "address", "add", f"{address}/32", "dev", "lo")
    for table in example.get("filter", []):
        if table.get("protocol") == "policy":
            rig.callback(Listener(LOOPBACK, port := free_port(), answer_policy).close)
            table["address"] = f"inet:{LOOPBACK}:{port}"
        else:
            table["address"] = rig.milter(table["name"]).address
    pools = example.setdefault("pool", [])
    wanted = set(re.findall(r'(?m)^(?:pool|overflow|source_pool) = "(.*?)"', text))
    # Other mail needs a pool that no route names.
    wanted |= {"default"} if wanted else set()
    for name in sorted(wanted - {pool["name"] for pool in pools}):
        pools.append({"name": name, "addresses": ["198.51.100.10"]})
    for name, value in example.items():
        present = rig.relay.settings.get(name, type(value)())
        rig.relay.settings[name] = present + value if isinstance(value, list) else present | value
    return example


def has_credential(table: Table) -> bool:
    return "user" in table or "certificate" in table or "@" in table["via"]


def play_hosts(rig: ExampleRig, example: Table) -> list[list[RemoteHost]]:
    """Returns the hosts that must be verified: token endpoints, then the hosts that follow them."""
    endpoints, guarded = [], []
    for route in example.get("route", []):
        tables = [route, *route.get("fallback", [])]
        for position, table in enumerate(tables):
            # The host stays down, so that mail goes to the fallback.
            if any(map(has_credential, tables[position + 1:])) and not has_credential(table):
                continue
            hosts = [rig.play(table.get(key, "")) for key in ("via", "verify_via")]
            if has_credential(table) and table.get("tls", "verify") == "verify":
                guarded += hosts
            endpoints.append(rig.play(table.get("oauth_token_url", "")))
    for table in (*example.get("webhook", []), example.get("notify", {})):
        guarded.append(rig.play(table.get("url", "")))
    return [[host for host in hosts if host] for hosts in (endpoints, guarded)]


def send_as_operator(rig: ExampleRig) -> None:
    """The example may refuse any of this mail."""
    for domain in FOREIGN:
        for to in RECIPIENTS:
            with Client(rig.relay.port) as client:
                client.submit(MESSAGE, to, sender=f"app@{domain}")
    if "notify" in rig.relay.settings:
        rig.relay.run("check", "notify")
    # An account's webhook gets no event of the operator's mail.
    for hook in rig.relay.ask("webhook list")["webhooks"]:
        if hook["account"]:
            rig.relay.run("webhook", "test", hook["id"])


def try_wrong_certificates(rig: ExampleRig, stages: list[list[RemoteHost]]) -> None:
    for hosts in filter(None, stages):
        send_as_operator(rig)
        wait_for("a handshake with each host", lambda hosts=hosts: all(
            host.rejections or host.credentials for host in hosts))
        rig.equal("the credentials at a wrong certificate",
                  [one for host in hosts for one in host.credentials], [])
        rig.make_valid(hosts)
        send_as_operator(rig)
        wait_for("the credentials at a valid certificate", lambda hosts=hosts: all(
            host.credentials for host in hosts))


def try_second_customer(rig: ExampleRig, example: Table) -> None:
    node, mark = rig.relay, "from-the-second-customer"
    if not any(table["name"] == "shop.example" for table in example.get("domain", [])):
        Application(node, "shop").vouch_for("shop.example")
    node.command("domain", "add", "example.com", "--verified")
    second = Application(node, "second")
    second.vouch_for("second.example")
    accepted = 0
    for domain in ("second.example", "news.example.com", "shop-a.example", *FOREIGN):
        for to in RECIPIENTS:
            answer = request(node.admin, "/v1/messages", {
                "from": f"app@{domain}", "to": [to], "subject": mark, "text": mark,
                "headers": {"X-Campaign": "spring"}}, second.credentials, None)
            rig.check(f"a verdict on app@{domain}", answer.status < 500, answer.text)
            rig.check(f"no mail as {domain}", answer.status != 202 or domain == "second.example")
            accepted += answer.status == 202
    # A customer may not send as the operator's mailbox, even if a rule makes that its sender.
    is_rewritten = any(rule["from"] == "*@*" for rule in example.get("rewrite", []))
    rig.equal("accepted mail", bool(accepted), not is_rewritten)
    wait_for("an attempt for all mail", lambda: not any(
        node.get(f"/v1/queue?state={state}&limit=1")["total"] for state in ("due", "leased")))
    # A route that selects only by the recipient is meant for every sender.
    shared = [rig.play(table["via"]) for route in example.get("route", [])
              if not {"from", "accounts", "users", "clients", "tags", "incoming"} & set(route)
              for table in (route, *route.get("fallback", []))]
    hooks = [rig.play(table["url"]) for table in example.get("webhook", [])]
    for host, mail in rig.arrivals(mark):
        if host in hooks:
            continue
        rig.check("no login of another sender", host in shared or not mail.has_credential)
        header = mail.content.partition(b"\r\n\r\n")[0].decode()
        names = [mail.sender, *re.findall(r"(?m)^From:.*|[; \t]d=[\w.-]+", header)]
        rig.equal("the senders and signatures of others", [
            name for name in names if re.search(r"[@=](example\.com|shop\.example)", name)], [])


@pytest.mark.long
def test_few_examples_cannot_run() -> None:
    assert len(EXAMPLES) > 80
    for part in (*CANNOT_RUN, *CONTEXT):
        assert sum(part in text for _, text in EXAMPLES) == 1, part


@pytest.mark.long
@pytest.mark.parametrize("text", [
    pytest.param(text, id=f"{page}-{number}") for number, (page, text) in enumerate(EXAMPLES)
    if not any(part in text for part in CANNOT_RUN)])
def test_example(rig: ExampleRig, text: str) -> None:
    example = install(rig, text)
    stages = play_hosts(rig, example)
    rig.start()
    for name, row in TABLES.items():
        if re.search(rf'["\[:]{name}"', text):
            rig.relay.command("table", "load", name, "-", content=f"{row}\n")
    for table in example.get("table", []):
        words = "table", "lookup", table["name"], Path(table["file"]).read_text().split()[0]
        wait_for("the table", lambda words=words: rig.relay.run(*words).returncode == 0)
    try_wrong_certificates(rig, stages)
    try_second_customer(rig, example)
