"""`setup` where no node runs. The tutorials try it beside the package's service."""

import json
import os
import pty
import re
import socket
import subprocess

import pytest

from kit import sasl
from kit.certificates import Certificate
from kit.messages import MESSAGE
from kit.name_server import Fault
from kit.smtp_client import Client
from kit.system import (
    LOOPBACK, PATIENCE_SECONDS, Daemon, free_port, is_listening, run, wait_for, write_secret)
from operators.start.start_rig import PASSWORD, StartRig


def command(rig, *options):
    """Its node will ask only our name server."""
    (folder := rig.config.with_suffix(".d")).mkdir(parents=True, exist_ok=True)
    (folder / "dns.toml").write_text(rig.dns_settings)
    return "setup", "shop.test", "--config", str(rig.config), *options


def test_adds_only_what_is_missing(rig: StartRig):
    words = command(rig, "--yes", "-o", "json", "--via", rig.via, "--user", "me")
    first = json.loads(rig.ends(0, *words, POSTHOUSE_VIA_PASSWORD=PASSWORD))
    text = rig.config.read_text()
    rig.serve("--config", str(rig.config))
    again = json.loads(rig.ends(0, *words, POSTHOUSE_VIA_PASSWORD=PASSWORD))
    assert again["records"] == first["records"]
    assert (again["smtp"]["password"], again["console"]["key"]) == (None, None)
    rig.ends(65, *command(rig, "--yes", "--provider", "google"), says="nothing changed")
    rig.ends(65, *command(rig, "--yes", "--via", "mx"), says="port 25")
    assert rig.relay.get("/v1/config")["version"] == 1

    pem = write_secret(rig.folder / "tls.pem", Certificate("mail.shop.test").pem())
    rig.ends(0, *command(rig, "--yes", "--certificate", pem), says="587")
    assert rig.config.read_text() == text
    with Client(587) as client:
        client.sign_in("app", first["smtp"]["password"])
    with Client(first["smtp"]["port"]) as client:
        client.hello()
        sasl.plain(client, "app", first["smtp"]["password"]).must_be(235)
        rig.accepted(client.submit(MESSAGE, "ann@far.test"))
    assert rig.smart_host.mail_for("ann@far.test").session.login == f"me:{PASSWORD}"
    key = {"Authorization": f"Bearer {first['console']['key']}"}
    assert rig.relay.request("/v1/whoami", headers=key).json["role"] == "admin"


def test_its_relay_takes_sendmail_and_misses_no_users(rig: StartRig):
    pem = write_secret(rig.folder / "tls.pem", Certificate("mail.shop.test").pem())
    rig.ends(0, *command(rig, "--yes", "--via", rig.via, "--certificate", pem, "--key", pem))
    rig.serve("--config", str(rig.config))
    rig.sendmail("ann@far.test", POSTHOUSE_CONFIG=str(rig.config))
    assert not rig.relay.daemon.find("no user can send")
    write_secret(rig.folder / "tls.pem", Certificate("mail.shop.test").pem())
    assert "version 2 is stored" in rig.relay.command("config", "refresh")


@pytest.mark.parametrize("stated", ["", "verify"])
def test_only_stated_tls_binds_moved_mail(rig: StartRig, stated):
    rig.ends(0, *command(rig, "--yes", "--force", "--via", "smtps://one.test"),
             POSTHOUSE_VIA_TLS=stated)
    rig.serve("--config", str(rig.config))
    assert ("moves_keep_tls = false" in rig.relay.command("config", "show")) == (not stated)
    rig.ends(0, *command(rig, "--yes", "--force", "--via", "smtps://two.test"))
    assert ("moves_keep_tls = false" in rig.relay.command("config", "show")) == (not stated)
    rig.relay.stop()
    rig.serve("--via", "smtps://one.test", "--data", str(rig.relay.data),
              POSTHOUSE_VIA_TLS=stated, POSTHOUSE_SETTINGS=rig.dns_settings)
    text = (rig.relay.data / "etc/posthouse.toml").read_text()
    assert 'tls = "verify"' in text
    assert ("moves_keep_tls = false" in text) == (not stated)


def test_stated_tls_survives_a_new_host(rig: StartRig):
    rig.ends(0, *command(rig, "--yes", "--force", "--via", "smtp://one.test"),
             POSTHOUSE_VIA_TLS="verify")
    rig.serve("--config", str(rig.config))
    rig.ends(0, *command(rig, "--yes", "--force", "--via", "smtp://two.test"))
    text = rig.relay.command("config", "show")
    assert "two.test" in text and 'tls = "verify"' in text


def test_beside_files(rig: StartRig):
    def setup(code, host, says=""):
        rig.ends(code, *command(rig, "--yes", "--force", "--via", f"smtp://{host}"), says=says)

    def table(domain):
        return f'[[route]]\ndomains = ["{domain}"]\nvia = "smtp://file.test"\n'

    setup(0, "one.test")
    (file := rig.config.with_name("posthouse.d") / "partner.toml").parent.mkdir(exist_ok=True)
    file.write_text(table("partner.test"))
    rig.serve("--config", str(rig.config))
    setup(0, "two.test")
    assert "two.test" in rig.relay.command("config", "get", "route[2].via")
    assert "file.test" in rig.relay.command("config", "get", "route[1].via")
    rig.relay.command("config", "unset", "route[2]")
    file.write_text(table("*"))
    setup(78, "three.test", says=f"comes from {file}:")


def test_bad_input_writes_nothing(rig: StartRig):
    for code, words, options in (
            (77, "add --yes", ()), (78, "--via: ", ("--yes", "--via", "http://x")),
            (64, "--user", ("--yes", "--provider", "ses", "--region", "eu-west-1")),
            (78, "PASSWORD", ("--yes", "--via", rig.via, "--user", "me")),
            (66, "none.pem", ("--yes", "--certificate", "none.pem")),
            (64, "no mail address", ("--yes", "--postmaster", "me"))):
        rig.ends(code, *command(rig, *options), says=words)
        assert not rig.config.exists()
    rig.ends(78, *command(rig, "--yes"), says="mean POSTHOUSE_VIA?", POSTHOUSE_VAI=rig.via)
    rig.ends(78, *command(rig, "--yes"), says="POSTHOUSE_VIA is empty", POSTHOUSE_VIA="")
    assert not rig.config.exists()


def test_goes_on_after_a_port_in_use_and_a_kill(rig: StartRig):
    words = command(rig, "--yes")
    with socket.create_server((LOOPBACK, 2525)):
        rig.ends(74, *words, says="2525")
    setup = Daemon(rig.program, *words)
    wait_for("its node", lambda: is_listening(8680) or setup.process.poll() is not None, 0.01)
    setup.kill()
    wait_for("the end of its node", lambda: not any(map(is_listening, (2525, 8680))))
    run(rig.folder, "flock", str(rig.config.parent / "data/lock"), "true")
    rig.ends(0, *words, says="._domainkey.shop.test. TXT")


@pytest.mark.parametrize("answers, host, spf", [
    ("Gmail\n\n", "smtp-relay.gmail.com:587", "include:_spf.google.com "),
    ("ses\nme\neu-west-1\n", "email-smtp.eu-west-1.amazonaws.com:587", ""),
    ("microsoft365\nme\n", "smtp.office365.com:587", "include:spf.protection.outlook.com ")])
def test_asks_on_a_terminal(rig: StartRig, answers, host, spf):
    ours, theirs = pty.openpty()
    for end in (ours, theirs):
        rig.callback(os.close, end)
    os.write(ours, f"{answers}out.shop.test\n\ny\n".encode())
    variables = {"POSTHOUSE_VIA_PASSWORD": PASSWORD if "\nme\n" in answers else "",
                 "AWS_REGION": ""}
    ended = subprocess.run([rig.program, *command(rig)], stdin=theirs, capture_output=True,
                           text=True, env=os.environ | variables, timeout=PATIENCE_SECONDS)
    assert (f"v=spf1 {spf}~all" if spf else "needs no record") in ended.stdout, ended.stderr
    rig.serve("--config", str(rig.config))
    shown = rig.relay.command("config", "show", "--effective")
    for value in (f"smtp://{host}", "verify", "out.shop.test", "postmaster@shop.test"):
        assert f'"{value}"' in shown


def test_tries_the_sender_of_a_client(rig: StartRig):
    login = "relay@shop.test"
    rig.smart_host.script = lambda stage, session: (
        "553 5.7.1 Not owned by user" if stage == "mail" and session.sender != login else None)
    rig.ends(0, *command(rig, "--yes", "--via", rig.via, "--user", login), says=f'to = "{login}"',
             POSTHOUSE_VIA_PASSWORD=PASSWORD)


def test_tries_first_and_corrects_later(rig: StartRig):
    host = rig.smart_host
    words = command(rig, "--yes", "--user", "me")
    host.refused_logins = {"me:wrong"}
    rig.ends(65, *words, "--via", rig.via, says="535", POSTHOUSE_VIA_PASSWORD="wrong")
    rig.ends(78, *command(rig, "--yes", "--allow", "0.0.0.0/0"), says="open relay")
    assert not rig.config.exists()

    closed = f"smtp://{LOOPBACK}:{free_port()}"
    rig.ends(0, *words, "--via", closed, "--hostname", "rleay.shop.test", "--allow", "10.1.0.0/16",
             says="does not work yet", POSTHOUSE_VIA_PASSWORD="wrong")
    rig.ends(0, *command(rig, "--yes", "--via", rig.via, "--hostname", "relay.shop.test",
                         "--allow", "10.2.0.0/16", "--postmaster", "ops@shop.test"),
             says="relays mail from postmaster@shop.test")
    assert "me:wrong" not in [session.login for session in host.sessions[1:]]
    rig.serve("--config", str(rig.config))
    rig.ends(0, *words, POSTHOUSE_VIA_PASSWORD=PASSWORD)
    shown = rig.relay.command("config", "show", "--effective")
    for value in (rig.via, "relay.shop.test", "10.2.0.0/16", "ops@shop.test", "0.0.0.0:2525"):
        assert f'"{value}"' in shown
    assert "10.1.0.0" not in shown
    rig.sendmail("ann@far.test", POSTHOUSE_CONFIG=str(rig.config))
    assert host.mail_for("ann@far.test").session.login == f"me:{PASSWORD}"

    host.replies["postmaster@gmail.com"] = "550 5.7.1 Relaying denied"
    checks = json.loads(rig.ends(10, "doctor", "--config", str(rig.config), "-o", "json"))["checks"]
    route, = [one for one in checks if one["check"] == "route"]
    assert route["level"] == "error" and "Relaying denied" in route["text"]
    pasted = re.search(r"posthouse (check route .*) shows", route["remedy"])[1]
    rig.ends(65, *pasted.split(), "--config", str(rig.config), says="> RCPT TO:")


def test_leaves_ses_for_microsoft(rig: StartRig):
    """SES's signing options go, and the senders of a running relay change only on request."""
    words = command(rig, "--yes", "--force", "--user", "me@shop.test")
    rig.ends(0, *words, "--provider", "ses", "--region", "eu-west-1",
             POSTHOUSE_VIA_PASSWORD=PASSWORD)
    rig.serve("--config", str(rig.config))
    assert "sign_except" in rig.relay.command("config", "show")
    secret = write_secret(rig.folder / "client.secret", b"secret")
    rig.ends(0, *words, "--provider", "microsoft365", "--tenant", "shop.test", "--client-id", "id",
             "--client-secret-file", secret,
             says="""'to = "me@shop.test"' | posthouse config add -""")
    shown = rig.relay.command("config", "show")
    assert "oauth_client_id" in shown
    assert not re.search("sign|rewrite", shown)


def test_names_and_addresses(rig: StartRig):
    words = command(rig, "--yes")
    rig.config.write_text(f'[node]\nname = "a"\nhostname = "a.localdomain"\n'
                          f'data = "{rig.config.parent}/data"\n'
                          '[[listener]]\naddress = "127.0.0.1:2525"\n')
    rig.dns.publish("shop.test. MX 10 mail.shop.test.\nmail.shop.test. A 198.51.100.7")
    rig.dns.faults["shop.test", "MX"] = Fault.SERVFAIL
    rig.ends(0, *words, "--public-address", "203.0.113.52", says="host name  posthouse.shop.test")
    rig.dns.faults.clear()
    rig.dns.put("posthouse.shop.test", "A", "203.0.113.52")
    shown = rig.ends(0, *words, "--public-address", "203.0.113.25", "--allow", "10.2.0.0/16")
    for line in ("\nposthouse.shop.test. A 203.0.113.25", "Remove 203.0.113.52 from your SPF",
                 "An application's SMTP settings:\n  host      127.0.0.1"):
        assert line in shown
    rig.config.chmod(0o664)
    rig.ends(0, *words, "--hostname", "mail.shop.test", says="warning: mail.shop.test is the mail")
    assert 'hostname = "mail.shop.test"' in rig.config.read_text()
    assert rig.config.stat().st_mode & 0o777 == 0o664
    rig.ends(0, "setup", "hsop.test", *words[2:], says="hsop.test does not exist")


def test_lists_the_mx_record_of_a_wildcard(rig: StartRig):
    # The name server has no wildcards, so it answers for the names that the plan probes.
    for name in "news", "ph-wildcard-test", "ph-wildcard-test.news":
        rig.dns.put(f"{name}.shop.test", "MX", "10 mx.host.test.")
    options = command(rig, "--yes", "-o", "json")[2:]
    records = json.loads(rig.ends(0, "setup", "news.shop.test", *options))["records"]
    assert [one["value"] for one in records if one["type"] == "MX"] == ["10 mx.host.test."]
