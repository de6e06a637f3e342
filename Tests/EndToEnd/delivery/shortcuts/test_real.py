"""Debian's Postfix and Exim as next hosts with STARTTLS. They pass the mail on to the rig."""

import re
import tempfile
from collections.abc import Sequence
from pathlib import Path

from delivery.shortcuts.shortcut_rig import KEY, ShortcutRig
from delivery.shortcuts.test_bdat import BODIES, REFUSED, repaired
from kit.certificates import Certificate
from kit.messages import SENDER, long_text, message
from kit.postfix import Postfix
from kit.system import LOOPBACK, run, wait_for, write_secret
from tenants.reports.real_hosts import BouncingExim

DOMAIN = "far.test"
ACL = f"""
acl_smtp_mail = sender
acl_smtp_rcpt = recipient
acl_smtp_data = content

begin acl
sender:
  deny senders = {REFUSED}
       message = 5.1.8 Not this sender
  accept
recipient:
  deny local_parts = ^gone
       message = 5.1.1 No such user
  accept
content:
  deny condition = ${{if match{{$message_body}}{{unwanted}}}}
       message = 5.7.1 This is spam
  accept
"""


class RefusingExim(BouncingExim):
    def _settings(self, port: int, node_ports: Sequence[int]) -> str:
        pem = self.folder / "exim.pem"
        pem.write_bytes(Certificate(self.domain).pem())
        pem.chmod(0o644)
        settings = super()._settings(port, node_ports).replace("acl_smtp_rcpt = accept", ACL)
        return settings.replace("tls_advertise_hosts =", f"tls_certificate = {pem}")


def exchange(rig: ShortcutRig, address: str) -> None:
    rig.add_route(DOMAIN, f"smtp://{address}", tls="encrypt")
    rig.relay.settings["delivery"]["connections_per_destination"] = 1
    rig.expect_copies(SENDER)
    rig.start()
    large = long_text("line", 125_000)
    for options, words in (({"name": "gone", "content": message(body=large)}, "No such user"),
                           ({"content": message(body=b"unwanted\r\n")}, "This is spam")):
        rig.ends(rig.submit(DOMAIN, **options), "failed", words)
        rig.ends(rig.submit(DOMAIN), "delivered")
    for name, body in (BODIES | {"large": large}).items():
        with rig.case(name):
            rig.ends(to := rig.submit(DOMAIN, message(body=body)), "delivered")
            mail = rig.host.mail_for(to)
            rig.equal("the body", mail.body, repaired(body))
            rig.check("a valid signature", KEY.verifies(mail.content))
    # Last, since a refusal that no rule knows ends BDAT at the host.
    # A route's host that refuses the sender bounces nothing.
    rig.ends(rig.submit(DOMAIN, sender=REFUSED), "deferred", "Not this sender")
    rig.relay.ask(f"queue drop --from {REFUSED} --yes")
    rig.relay.stop()


def check_chunks(rig: ShortcutRig, accepted: int) -> None:
    rig.equal("accepted chunks:", accepted, len(BODIES) + 3)


def test_postfix(rig: ShortcutRig) -> None:
    server = Postfix(tempfile.gettempdir(), rig.host.port)
    rig.callback(server.stop)
    folder = Path(server.folder)
    pem = write_secret(folder / "postfix.pem", Certificate(DOMAIN).pem())
    (folder / "refusals").write_text("/^refused@/ 550 5.1.8 Not this sender\n"
                                     "/^gone/ 550 5.1.1 No such user\n"
                                     "/^unwanted/ REJECT 5.7.1 This is spam\n")
    table = f"regexp:{folder}/refusals"
    run(folder, "postconf", "-c", server.config, "-e", "smtpd_tls_security_level=encrypt",
        f"smtpd_tls_chain_files={pem}", "smtpd_tls_loglevel=2", "smtpd_delay_reject=no",
        "smtpd_peername_lookup=no", "local_header_rewrite_clients=", f"body_checks={table}",
        f"smtpd_sender_restrictions=check_sender_access {table}",
        f"smtpd_recipient_restrictions=check_recipient_access {table}, permit_mynetworks, reject")
    server.start()
    exchange(rig, f"{LOOPBACK}:{server.port}")
    log = (folder / "maillog").read_text
    wait_for("the log", lambda: log().count(" starttls=1") == log().count("TLS connection estab"))
    check_chunks(rig, sum(map(int, re.findall(r" bdat=(\d+)", log()))))
    rig.check("a resumed session", "Reusing old session" in log())


def test_exim(rig: ShortcutRig) -> None:
    server = RefusingExim(rig.smtp_port, [rig.host.port])
    rig.callback(server.close)
    exchange(rig, f"{server.address}:{rig.smtp_port}")
    check_chunks(rig, len(re.findall(" <= .* K ", server.log)))


class NamelessExim(RefusingExim):
    def _settings(self, port: int, node_ports: Sequence[int]) -> str:
        return "smtp_banner = mx.far.test ESMTP\n" + super()._settings(port, node_ports)


def test_exim_leaves_no_message_for_its_queue_run(rig: ShortcutRig) -> None:
    server = NamelessExim(rig.smtp_port, [rig.host.port])
    rig.callback(server.close)
    rig.add_route(DOMAIN, f"smtp://{server.address}:{rig.smtp_port}")
    rig.relay.settings["delivery"]["connections_per_destination"] = 1
    rig.start()
    for to in [rig.submit(DOMAIN) for _ in range(25)]:
        rig.ends(to, "delivered")
    rig.equal("postponed messages", server.log.count("no immediate delivery"), 0)
