"""A listener's TLS as other people's programs see it, and a change of its certificate."""

import signal
import smtplib
import ssl
import subprocess

from kit.certificates import Certificate
from kit.messages import HELO, MESSAGE, PASSWORD, SENDER, STRANGER, USER
from kit.node import Node, toml
from kit.rig import Rig
from kit.smtp_client import Client, tls_context
from kit.system import LOOPBACK, PATIENCE_SECONDS, free_port, run, wait_for, write_secret


class TLSRig(Rig):
    programs = {"swaks": "swaks", "posttls-finger": "postfix"}

    def configure(self, relay: Node) -> None:
        self.certificate = Certificate("localhost")
        self.pem = write_secret(self.folder / "relay.pem", self.certificate.pem())
        relay.add_user()
        self.starttls, self.implicit, self.submission = (
            relay.add_listener(mode=mode, tls=tls, certificate=self.pem, key=self.pem)
            for mode, tls in (("relay", "starttls"), ("relay", "implicit"),
                              ("submission", "starttls")))

    def said(self, *command: str, content: str = "") -> str:
        """All that a program prints, after its exit code."""
        ended = subprocess.run(command, input=content, text=True, capture_output=True,
                               timeout=PATIENCE_SECONDS)
        return f"exit code {ended.returncode}\n{ended.stdout}{ended.stderr}"


def test_clients(rig: TLSRig) -> None:
    """test_users_clients in smtp/sign_in has wrong passwords."""
    rig.start()
    swaks = ["swaks", "--server", LOOPBACK, "--local-interface", STRANGER, "--helo", HELO,
             "--from", SENDER]
    login = ["--tls", "--auth-user", USER, "--auth-password", PASSWORD, "--auth"]
    # RFC 3848 has the names of the protocols.
    for port, options, protocol in ((rig.starttls, ["--tls"], "ESMTPS"),
                                    (rig.implicit, ["--tls-on-connect"], "ESMTPS"),
                                    (rig.submission, [*login, "PLAIN"], "ESMTPSA"),
                                    (rig.submission, [*login, "LOGIN"], "ESMTPSA")):
        run(rig.folder, *swaks, "--port", str(port), "--to", to := rig.recipient(), *options)
        rig.contains("Received", rig.arrived(to).values("Received")[0], f"with {protocol} id")
    rig.contains("swaks without a login", rig.said(
        *swaks, "--port", str(rig.submission), "--tls", "--to", "b@far.test"), "<~* 530")
    for version, words in {"-tls1_3": "220 relay.test", "-tls1_2": "220 relay.test",
                           "-tls1_1": "alert protocol version"}.items():
        rig.contains(f"openssl with {version}", rig.said(
            "openssl", "s_client", "-connect", f"{LOOPBACK}:{rig.implicit}", version, "-cipher",
            "ALL@SECLEVEL=0", "-CAfile", rig.pem, "-verify_return_error", "-verify_hostname",
            "localhost", "-crlf", "-quiet", content="QUIT\n"), words)
    with rig.case("smtplib verifies the certificate"):
        context = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
        context.load_verify_locations(rig.pem)
        submitting = smtplib.SMTP("localhost", rig.submission, HELO)
        submitting.starttls(context=context)
        submitting.login(USER, PASSWORD)
        for one in submitting, smtplib.SMTP_SSL("localhost", rig.implicit, HELO, context=context):
            with one:
                one.sendmail(SENDER, [to := rig.recipient()], MESSAGE)
            rig.has_content(rig.arrived(to))
    # It reads a Postfix configuration, which the machine may lack.
    (rig.folder / "main.cf").write_text("compatibility_level = 3.6\n")
    rig.contains("posttls-finger", rig.said(
        "env", f"MAIL_CONFIG={rig.folder}", "posttls-finger", "-c", "-l", "secure", "-F", rig.pem,
        f"[{LOOPBACK}]:{rig.starttls}", "localhost"), "Verified TLS connection established")
    with rig.case("a command after STARTTLS is discarded"), Client(rig.starttls) as client:
        client.hello()
        rig.check("STARTTLS, and no AUTH", "STARTTLS" in client.extensions
                  and not client.mechanisms, client.extensions)
        client.say("STARTTLS\r\nVRFY x").must_be(220)
        client.socket = tls_context().wrap_socket(client.socket)
        rig.begins(client.say("QUIT"), "QUIT: 221")


def test_reload(rig: TLSRig) -> None:
    def served() -> bytes:
        with Client(rig.implicit, tls=tls_context()) as client:
            return ssl.DER_cert_to_PEM_cert(client.tls.getpeercert(True)).encode()

    def check_serves(certificate: Certificate) -> None:
        wait_for("the certificate", lambda: served() == certificate.chain)
        node.wait_for_metric(f'certificate_not_after_seconds{{file="{rig.pem}",use="smtp"}}',
                             int(certificate.valid_until.timestamp()))

    node, renewed = rig.relay, Certificate("new.test")
    rig.start()
    check_serves(rig.certificate)
    (rig.folder / "relay.pem").write_bytes(renewed.pem())
    node.reload()
    check_serves(renewed)
    with rig.case("a broken certificate stops the whole reload"):
        (rig.folder / "relay.pem").write_text("broken in the middle of a copy")
        node.settings["route"][0]["via"] = f"smtp://{LOOPBACK}:{free_port()}"
        node.path.write_text(toml(node.settings))
        node.daemon.process.send_signal(signal.SIGHUP)
        node.wait_for_log("settings not reloaded")
        check_serves(renewed)
        rig.deliver(node.port)
