"""Mail clients that others wrote."""

from kit.messages import HELO, SENDER
from kit.system import LOOPBACK
from smtp.sign_in.sign_in_rig import SignInRig, check, check_contains


def _judge(rig: SignInRig, command: list[str], recipient: str, user: str, is_right: bool) -> None:
    ended = rig.execute(*command, text="Subject: Hello\n\nHello.\n")
    check(ended.returncode == 0, is_right)
    if is_right:
        check(rig.log_line(recipient).get("user"), user)
    else:
        check_contains(ended.stdout + ended.stderr, "535 5.7.8")


def msmtp(rig: SignInRig, mechanism: str, user: str, password: str, is_right: bool) -> None:
    recipient = rig.new_recipient()
    _judge(rig, ["msmtp", f"--host={LOOPBACK}", f"--port={rig.port}", "--tls=on",
                 "--tls-certcheck=off", f"--source-ip={rig.new_address()}", f"--from={SENDER}",
                 f"--auth={mechanism.lower()}", f"--user={user}",
                 f"--passwordeval=echo '{password}'", recipient], recipient, user, is_right)


def swaks_command(port: int, address: str, recipient: str) -> list[str]:
    return ["swaks", "--server", f"{LOOPBACK}:{port}", "--local-interface", address,
            "--helo", HELO, "--from", SENDER, "--to", recipient, "--timeout", "2m",
            "--header", "Message-Id: <swaks@client.test>"]


def swaks(rig: SignInRig, mechanism: str, user: str, password: str, is_right: bool) -> None:
    recipient = rig.new_recipient()
    _judge(rig, [*swaks_command(rig.port, rig.new_address(), recipient), "--tls",
                 "--auth", mechanism, "--auth-user", user, "--auth-password", password],
           recipient, user, is_right)


def gsasl(rig: SignInRig, mechanism: str, user: str, password: str, is_right: bool) -> None:
    """GNU SASL's client. It signs in and sends no mail."""
    # Without --no-cb, gsasl 2.2 gives up over TLS 1.3 before it sends its first message.
    ended = rig.execute("gsasl", "--smtp", f"--connect={LOOPBACK}:{rig.port}", "--starttls",
                        "--no-cb", "--x509-ca-file=", "-m", mechanism, "-a", user, "-p", password)
    check_contains(ended.stdout, "235 2.7.0" if is_right else "535 5.7.8")
    check(ended.returncode == 0, is_right)


def smtptest(rig: SignInRig, mechanism: str, user: str, password: str, is_right: bool) -> None:
    """A client with Cyrus SASL, which Postfix uses too. It signs in and sends no mail."""
    ended = rig.execute("smtptest", "-t", "", "-p", str(rig.port), "-m", mechanism,
                        "-a", user, "-u", user, "-w", password, LOOPBACK)
    check_contains(ended.stdout, "235 2.7.0" if is_right else "535 5.7.8")
    check("Authenticated." in ended.stdout, is_right)
