"""A day at Gmail, Yahoo, Outlook and a greylisting Postfix, at ten seconds an hour.

The replies are the providers' own. Only the lengths of pauses are set, to fit the short day.
"""

import collections
import socket
import time
from collections.abc import Callable

import pytest

from delivery.pace.pace_rig import PaceRig, most_within, observe_until
from delivery.pace.test_limits import Throttle
from kit.messages import SENDER
from kit.next_host import NextHost, Session
from kit.postfix import Postfix
from kit.system import LOOPBACK, Listener, free_port, need, run

HOUR_SECONDS = 10
POSTFIX_ADDRESS = "127.0.2.1"
# Messages an hour for each provider, and the newsletter at 09:00.
HOURLY, NEWSLETTER = 12, 300
GMAIL_RATE = ("421-4.7.28 Gmail has detected an unusual rate of mail originating from your IP\r\n"
              "421 4.7.28 address. To protect our users from spam, mail has been temporarily rate "
              "limited.")
UNKNOWN = "00@gmail.com"
GMAIL_UNKNOWN =  "550 5.1.1 The email account that you tried to reach does not exist."
YAHOO_VOLUME = ("421 4.7.0 [TSS04] Messages from 127.0.0.21 temporarily deferred due to unexpected "
                "volume or user complaints - 4.16.55.1")
YAHOO_ENOUGH = "421 Max message per connection reached, closing transmission channel"
OUTLOOK_CONNECTIONS = ("451 4.7.652 The mail server [127.0.0.21] has exceeded the maximum number "
                       "of connections. (S3115)")
OUTLOOK_LISTED = ("550 5.7.1 Service unavailable, Client host [127.0.0.21] blocked using Spamhaus. "
                  "(AS16012611)")
Clock = Callable[[], float]


def play(rig: PaceRig, hour: Clock) -> dict[str, NextHost]:
    throttle = Throttle(8, 30, GMAIL_RATE, HOUR_SECONDS)

    def gmail(stage: str, session: Session) -> str | None:
        if stage == "rcpt" and session.recipient.endswith(UNKNOWN):
            return GMAIL_UNKNOWN
        return throttle(stage, session)

    def yahoo(stage: str, session: Session) -> str | None:
        if stage == "mail" and 10 <= hour() < 13:
            return YAHOO_VOLUME
        return YAHOO_ENOUGH if stage == "mail" and session.messages >= 20 else None

    def outlook(stage: str, session: Session) -> str | None:
        if stage == "dot":
            time.sleep(0.3)
        if stage == "mail" and 16 <= hour() < 18:
            return OUTLOOK_LISTED
        return OUTLOOK_CONNECTIONS if stage == "mail" and session.concurrent > 3 else None

    rig.add("provider", name="yahoo")
    rig.rule("[TSS04]", f"pause {2 * HOUR_SECONDS}s")
    rig.add("provider", name="*")
    rig.rule("blocked using", f"pause {HOUR_SECONDS}s")
    return {domain: rig.provider(host, domain, script=script) for domain, host, script in (
        ("gmail.com", "gmail-smtp-in.l.google.com", gmail),
        ("yahoo.com", "mta5.am0.yahoodns.net", yahoo),
        ("outlook.com", "outlook-com.olc.protection.outlook.com", outlook))}


class Greylist:
    """A policy service for Postfix (SMTPD_POLICY_README) that answers like postgrey."""

    SECONDS = 5

    def __init__(self) -> None:
        self.port = free_port()
        self.first: dict[tuple[str, str], float] = {}
        self.refusals: list[float] = []
        self.listener = Listener(LOOPBACK, self.port, self._serve)

    def _serve(self, connection: socket.socket) -> None:
        facts: dict[str, str] = {}
        for line in connection.makefile():
            name, _, value = line.strip().partition("=")
            facts[name] = value
            if name:
                continue
            now, action = time.monotonic(), "DUNNO"
            pair = facts["client_address"], facts["recipient"]
            if now - self.first.setdefault(pair, now) < self.SECONDS:
                self.refusals.append(now)
                action = f"DEFER_IF_PERMIT 4.2.0 Greylisted for {self.SECONDS} seconds"
            connection.sendall(f"action={action}\n\n".encode())


def start_postfix(rig: PaceRig, greylist: Greylist) -> NextHost:
    """Returns the mailboxes behind it."""
    mailboxes = NextHost()
    rig.callback(mailboxes.close)
    rig.folder.chmod(0o755)
    postfix = Postfix(str(rig.folder), mailboxes.port)
    rig.callback(postfix.stop)
    service = f"{POSTFIX_ADDRESS}:{rig.port}"
    run(rig.folder, "postconf", "-c", postfix.config, "-M",
        f"{service}/inet={service} inet n - n - - smtpd")
    run(rig.folder, "postconf", "-c", postfix.config, "-e", "smtpd_peername_lookup=no",
        f"smtpd_recipient_restrictions=check_policy_service inet:{LOOPBACK}:{greylist.port}")
    postfix.start()
    rig.dns.put("mx.office.test", "A", POSTFIX_ADDRESS)
    rig.dns.put("office.test", "MX", "10 mx.office.test.")
    return mailboxes


def table(providers: dict[str, NextHost], greylist: Greylist, start: float) -> list[str]:
    def by_hour(times: list[float]) -> collections.Counter[int]:
        return collections.Counter(int((moment - start) / HOUR_SECONDS) for moment in times)

    refusals = {domain: [e.time for e in p.refusals] for domain, p in providers.items()}
    refusals["office.test"] = greylist.refusals
    columns = [(by_hour(p.times("dot")), by_hour(refusals[d])) for d, p in providers.items()]
    rows = [["delivered/refused", *providers]]
    rows += [[f"{hour:02}:00", *(f"{good[hour]}/{bad[hour]}" for good, bad in columns)]
             for hour in range(max(max(good) for good, _ in columns) + 1)]
    rows.append(["all", *(f"{good.total()}/{bad.total()}" for good, bad in columns)])
    counts: dict[str, Callable[[NextHost], int]] = {
        "connections": lambda p: len(p.sessions), "most at once": lambda p: p.peak,
        "most on one": lambda p: max(session.messages for session in p.sessions),
        "most in a second": lambda p: most_within(p.times("dot"), 1),
        "duplicates": lambda p: p.duplicates}
    # The last column is behind Postfix, so it would count Postfix's connections.
    rows += [[name, *(str(count(p)) for p in list(providers.values())[:-1])]
             for name, count in counts.items()]
    return [row[0].ljust(18) + "".join(cell.rjust(13) for cell in row[1:]) for row in rows]


@pytest.mark.measurement
@pytest.mark.root
def test_day(rig: PaceRig) -> None:
    rig.expect_mail(SENDER)
    need({"postfix": "postfix"})
    rig.cluster()
    rig.add("pool", name="main", addresses=["127.0.0.21"])
    greylist = Greylist()
    rig.callback(greylist.listener.close)
    providers = play(rig, lambda: (time.monotonic() - start) / HOUR_SECONDS)
    providers["office.test"] = start_postfix(rig, greylist)
    rig.start()
    rig.leader()
    start = time.monotonic()
    sent: dict[str, list[str]] = {domain: [] for domain in providers}
    for hour in range(24):
        observe_until(start + hour * HOUR_SECONDS)
        if hour == 11:
            (victim := rig.leader()).kill()
        if hour == 14:
            victim.start()
        for to in rig.spread(list(sent), NEWSLETTER if hour == 9 else HOURLY):
            sent[to.partition("@")[2]].append(to)
    unknown = {to for to in sent["gmail.com"] if to.endswith(UNKNOWN)}
    try:
        for domain, recipients in sent.items():
            providers[domain].wait_for(set(recipients) - unknown)
        rig.wait_until_empty()
    finally:
        rig.figures += table(providers, greylist, start)
    rig.equal("reports, one for each unknown user:", len(rig.home.times("dot")), len(unknown))
    rig.equal("Yahoo's refusals of a 21st message:",
              sum(e.reply == YAHOO_ENOUGH for e in providers["yahoo.com"].events), 0)
    for domain, reply in (("yahoo.com", YAHOO_VOLUME), ("outlook.com", OUTLOOK_LISTED)):
        count = sum(event.reply == reply for event in providers[domain].events)
        rig.check(f"1 to 12 attempts at {domain} while it refuses all", 1 <= count <= 12, count)
