"""Derives probes from the configuration, and puts them to the server that is running."""

import contextlib
import functools
import ipaddress
import itertools
import re
import smtplib
import socket
import ssl
from collections.abc import Iterable
from typing import NamedTuple

from kit.system import LOOPBACK, PATIENCE_SECONDS
from operators.postfix_import.machine import ADDRESS, call, parameter, texts
from operators.postfix_import.world import UNKNOWN, World

STRANGER, NEIGHBOUR = "203.0.113.99", "192.168.77.20"
SENDER, RECIPIENT = "somebody@sender.example", "somebody@elsewhere.example"
# Of each kind. They are taken evenly from all that the configuration has.
CLIENTS_MAX, DOMAINS_MAX, ADDRESSES_MAX, NAMES_MAX = 10, 14, 20, 8
# After more, a server may end the session.
REFUSALS_PER_SESSION = 3
DOMAIN = r"(?:[a-z0-9][a-z0-9-]*\.)+[a-z]{2,}"


class Session(NamedTuple):
    port: int
    client: str
    # "plain", "tls" (where it is offered) or "user".
    manner: str


class Probe(NamedTuple):
    session: Session
    sender: str
    recipient: str

    def __str__(self) -> str:
        port, client, manner = self.session
        return f"{client} ({manner}) at port {port}, <{self.sender}> to <{self.recipient}>"


def some(values: Iterable[str], count: int) -> list[str]:
    unique = list(dict.fromkeys(values))
    step = max(1, len(unique) / count)
    return [unique[int(number * step)] for number in range(min(count, len(unique)))]


def clients(text: str) -> list[str]:
    """An address in each network, and the one after it."""
    found = []
    for written in re.findall(r"(?<![\[\w.:])(?:\d+\.){3}\d+(?:/\d+)?", text):
        with contextlib.suppress(ValueError):
            network = ipaddress.ip_network(written, strict=False)
            found += [network[min(5, network.num_addresses - 1)], network[-1] + 2]
    usable = [str(one) for one in found if 0 < one.packed[0] < 224 and not one.is_loopback]
    return [LOOPBACK, NEIGHBOUR, STRANGER, *some((c for c in usable if c != ADDRESS), CLIENTS_MAX)]


def addresses(text: str) -> list[str]:
    """Those that are named, and at each domain and below it one that is not."""
    text = re.sub(r"\[[^\]]*\]|(?<![\w\\])/[\w./-]+(?=[\s,]|$)", " ", text.lower())
    local = re.findall(DOMAIN + "|localhost", parameter("mydestination"))
    domains = some(local + re.findall(DOMAIN, text), DOMAINS_MAX)
    named = some(re.findall(rf"[a-z0-9][\w.+-]*@{DOMAIN}", text), ADDRESSES_MAX)
    names = some(re.findall(r"(?m)^([a-z][\w-]*):", text), NAMES_MAX)
    return list(dict.fromkeys(
        named + [one.replace("@", "+tag@") for one in named[:4]]
        + [f"anyone@{below}{domain}" for domain in domains for below in ("", "below.")
           # RFC 6761 §6.3 makes these names the machine's own, which Postfix does not know.
           if below + domain != "below.localhost"]
        + [f"{name}@{domain}" for domain in local[:2] for name in ["root", *names]]))


@functools.cache
def listeners() -> dict[int, bool]:
    """Whether each begins with TLS."""
    found = {}
    for line in call("postconf", "-Mx").splitlines():
        name, kind, *rest = line.split()
        if kind == "inet" and rest[5] in ("smtpd", "postscreen"):
            port = name.rpartition(":")[2]
            number = int(port) if port.isdigit() else socket.getservbyname(port)
            found[number] = "smtpd_tls_wrappermode=yes" in line
    return found


def derive() -> list[Probe]:
    text = texts()
    known = addresses(text)
    senders = [SENDER, "", *known]
    recipients = [RECIPIENT, "root", "root@localhost", "postmaster", *known]
    pairs = [(SENDER, to) for to in recipients] + [(sender, RECIPIENT) for sender in senders]
    # A table may admit only its own senders, or only to its own recipients.
    pairs += itertools.product(some(known, 8), some(known, 5))
    pairs = list(dict.fromkeys(pairs))
    domains = dict.fromkeys(one.partition("@")[2] for one in known if "@below." not in one)
    failing = [(sender, RECIPIENT.partition("@")[2]) for sender in senders]
    failing += [(SENDER, domain) for domain in domains]
    probes = []
    for port in listeners():
        probes.append(Probe(Session(port, LOOPBACK, "plain"), SENDER, RECIPIENT))
        sessions = [Session(port, client, "tls") for client in clients(text)]
        sessions.append(Session(port, STRANGER, "user"))
        # All pairs for loopback, the neighbour, the stranger, the first named client and the user.
        full = {*sessions[:4], sessions[-1]}
        probes += [Probe(session, *pair) for session in sessions
                   for pair in (pairs if session in full else pairs[::7])]
        # Each has a name of its own, so that none is suppressed.
        for session, (sender, domain) in itertools.product(sorted(full), failing):
            probes.append(Probe(session, sender, f"{UNKNOWN}{len(probes)}@{domain}"))
    return probes


def connect(session: Session) -> smtplib.SMTP:
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
    context.check_hostname, context.verify_mode = False, ssl.CERT_NONE
    is_implicit = listeners()[session.port]
    kind = functools.partial(smtplib.SMTP_SSL, context=context) if is_implicit else smtplib.SMTP
    client = kind(LOOPBACK if session.client == LOOPBACK else ADDRESS, session.port,
                  "client.sender.example", timeout=PATIENCE_SECONDS,
                  source_address=(session.client, 0))
    client.ehlo()
    if session.manner != "plain" and client.has_extn("starttls"):
        client.starttls(context=context)
        client.ehlo()
    if session.manner == "user" and client.has_extn("auth"):
        client.auth("PLAIN", lambda _=None: "\0probe\0password")
    return client


def message(probe: Probe, number: int) -> str:
    author = probe.sender or SENDER
    to = probe.recipient if "@" in probe.recipient else RECIPIENT
    return (f"From: Probe <{author}>\nTo: <{to}>\n" + f"Reply-To: <{author}>\n" * (number % 2)
            + f"Subject: probe {number}\n\nHi.\n")


def ask(client: smtplib.SMTP, probe: Probe, number: int | None) -> str:
    """With a number, an accepted probe goes on to a message."""
    code = client.docmd(f"MAIL FROM:<{probe.sender}>")[0]
    if code < 400:
        code = client.docmd(f"RCPT TO:<{probe.recipient}>")[0]
    if code < 400 and number is not None:
        code = client.data(message(probe, number))[0]
    else:
        client.rset()
    return "accepted" if code < 400 else "deferred" if code < 500 else "refused"


def answers(probes: list[Probe], world: World, messages: dict[Probe, int] | None = None
            ) -> tuple[dict[Probe, str], dict[Probe, int]]:
    """The answers, and the numbers of the probes that became messages.

    Without `messages`, those are the first that is accepted of each session, and of each pair of
    addresses; those of this machine, of the network and of strangers count apart.
    """
    found, sent, seen = {}, {}, set()
    trusted = set()
    client, session, refusals = None, None, 0
    for number, probe in enumerate(probes):
        kind = (probe.session in trusted, probe.session.client == LOOPBACK)
        recipient = re.sub(rf"^{UNKNOWN}\d+", UNKNOWN, probe.recipient)
        keys = {probe.session, (probe.sender, recipient, kind)}
        is_message = not keys <= seen if messages is None else probe in messages
        try:
            if not client or probe.session != session or refusals == REFUSALS_PER_SESSION:
                if client:
                    client.close()
                client, session, refusals = None, probe.session, 0
                opening = functools.partial(connect, session)
                client = opening() if session.client == LOOPBACK else world.run(opening)
            found[probe] = ask(client, probe, number if is_message else None)
        except ConnectionRefusedError:
            found[probe] = "no listener"
        except smtplib.SMTPResponseException as error:
            found[probe], client = "deferred" if error.smtp_code < 500 else "refused", None
        refusals += found[probe] != "accepted"
        if found[probe] == "accepted" and probe.recipient == RECIPIENT:
            trusted.add(probe.session)
        if found[probe] == "accepted" and is_message:
            sent[probe] = number
            seen |= keys
    if client:
        client.close()
    return found, sent
