"""`serve` with options or variables."""

import os
import subprocess

import pytest

from kit import sasl
from kit.application import Application
from kit.messages import MESSAGE
from kit.node import toml
from kit.rig import Rig
from kit.smtp_client import Client
from kit.system import LOOPBACK, PATIENCE_SECONDS, Daemon, free_port, wait_for, write_secret
from operators.start.start_rig import PASSWORD, StartRig

pytestmark = pytest.mark.skipif(
    os.path.exists("/etc/posthouse"), reason="the variables would clash with this machine's relay")


def test_variables_as_env_files_leave_them(rig: StartRig):
    data = str(rig.relay.data)
    rig.serve(POSTHOUSE_VIA=f'"[{LOOPBACK}]:{rig.smart_host.port}"\r\n', POSTHOUSE_DATA=f"{data}\n",
              POSTHOUSE_VIA_USER="'me@shop.test'", POSTHOUSE_VIA_PASSWORD=f"{PASSWORD}\n",
              POSTHOUSE_VIA_TLS="", POSTHOUSE_LISTEN=f" {rig.relay.port} ",
              POSTHOUSE_HOSTNAME="relay.test", POSTHOUSE_SETTINGS=rig.dns_settings,
              POSTHOUSE_PORT="tcp://10.0.0.1:25", POSTHOUSE_RELAYHOST="x")
    rig.relay.send("ann@far.test")
    session = rig.smart_host.mail_for("ann@far.test").session
    assert (session.login, session.helo) == (f"me@shop.test:{PASSWORD}", "relay.test")
    assert not rig.relay.daemon.find("p@ss") + rig.relay.daemon.find("POSTHOUSE_PORT")
    assert rig.relay.daemon.find("POSTHOUSE_RELAYHOST is unknown")
    rig.ends(0, "check", "config", says="no faults", POSTHOUSE_DATA=data)
    rig.succeeds_soon("doctor", says=rig.via, POSTHOUSE_DATA=data)
    rig.ends(75, "serve", "--via", "mx", "--data", data, says="a node is running")
    assert rig.via in (rig.relay.data / "etc/posthouse.toml").read_text()


def test_commands_beside_variables(rig: StartRig):
    data, fragment = str(rig.relay.data), rig.folder / "partner.toml"
    fragment.write_text(toml({"route": [
        {"domains": ["partner.test"], "via": f"smtp://{LOOPBACK}:{rig.host.port}"}]}))
    rig.serve(POSTHOUSE_VIA=rig.via, POSTHOUSE_DATA=data, POSTHOUSE_LISTEN=str(rig.relay.port),
              POSTHOUSE_VIA_USER="me@shop.test", POSTHOUSE_VIA_PASSWORD=PASSWORD,
              POSTHOUSE_SETTINGS=rig.dns_settings)
    os.environ["POSTHOUSE_DATA"] = data
    rig.ends(0, "config", "add", str(fragment), says="applied")
    rig.relay.send("ann@far.test", "bob@partner.test")
    rig.smart_host.mail_for("ann@far.test")
    rig.host.mail_for("bob@partner.test")
    (other := rig.folder / "other.toml").write_text(
        toml({"route": [{"domains": ["*"], "via": "smtp://other.test"}]}))
    (listener := rig.folder / "listener.toml").write_text(
        toml({"listener": [{"address": f"{LOOPBACK}:{free_port()}"}]}))
    for line, code, source in (
            ("set route[*].tls none", 78, "POSTHOUSE_VIA"), ("unset route[2]", 78, "POSTHOUSE_VIA"),
            (f"add {other}", 78, "POSTHOUSE_VIA"), (f"add {listener}", 78, "POSTHOUSE_LISTEN"),
            ("set relay.auth_accept_any false", 78, "POSTHOUSE_SETTINGS"),
            ("unset dns.dnssec", 78, "POSTHOUSE_SETTINGS"), ("show", 0, "variables of serve")):
        ended = rig.relay.call(f"config {line}")
        rig.exits(ended, code, source)
        rig.check(f"no generated file after {line}", data not in ended.stderr, ended.stderr)


def test_only_named_networks_relay(rig: StartRig):
    for address in ("10.1.0.1", "10.2.0.1"):
        assert os.system(f"ip address add {address}/32 dev lo") == 0
    options = ("--via", rig.via, "--data", str(rig.relay.data), "--listen", "0.0.0.0:2525")
    for allow, codes in (("10.1.0.0/16, 10.3.0.0/16 10.4.0.1", [2, 5]), ("", [5, 5]),
                         ("[::ffff:127.0.0.0]/104 [::1]/128 [::ffff:10.2.0.0]/112", [5, 2])):
        rig.serve(*options, POSTHOUSE_ALLOW=allow, POSTHOUSE_SETTINGS=rig.dns_settings)
        for source, code in zip(("10.1.0.1", "10.2.0.1"), codes, strict=True):
            with Client(2525, source) as client:
                assert client.envelope(["ann@far.test"]).code // 100 == code
        rig.relay.stop()


def test_faults_name_their_source(rig: StartRig):
    usual = {"POSTHOUSE_VIA": rig.via, "POSTHOUSE_DATA": str(rig.relay.data),
             "POSTHOUSE_SETTINGS": rig.dns_settings}
    for name, value, code, words in (
            ("VIA", "", 78, "POSTHOUSE_VIA is empty"),
            ("VIA", "http://x.test", 78, "POSTHOUSE_VIA: "),
            ("VIA", "smtp://me:p@ss@x.test", 78, "use POSTHOUSE_VIA_USER"),
            ("VIA_USER", "me", 78, "needs POSTHOUSE_VIA_PASSWORD"),
            ("VIA_PASSWORD", PASSWORD, 78, "needs POSTHOUSE_VIA_USER"),
            ("VIA_PASS", PASSWORD, 78, "mean POSTHOUSE_VIA_PASSWORD?"),
            ("VIA_USERNAME", "me", 78, "mean POSTHOUSE_VIA_USER?"),
            ("ALOW", "10.0.0.0/8", 78, "mean POSTHOUSE_ALLOW?"),
            ("VIA_TLS", "yes", 78, "POSTHOUSE_VIA_TLS: "),
            ("ALLOW", "0.0.0.0/0", 78, "POSTHOUSE_ALLOW: "),
            ("ALLOW", "0.0.0.0/1,128.0.0.0/1", 78, "open relay"),
            ("ALLOW", "[::ffff:0.0.0.0]/96", 78, "open relay"),
            ("SETTINGS", "[relay]\nallow = ['0.0.0.0/1']", 78, "open relay"),
            ("SETTINGS", "[[listener]]\naddress = '127.0.0.1:25'\nallow = ['0.0.0.0/1']", 78,
             "open relay"),
            ("HOSTNAME", "a\nb", 78, "POSTHOUSE_HOSTNAME: "),
            ("SETTINGS", "[relay]\nalow = []", 78, "POSTHOUSE_SETTINGS.toml:2"),
            ("DATA", "/dev/null/queue", 74, "POSTHOUSE_DATA"),
            ("LISTEN", str(rig.host.port), 74, str(rig.host.port))):
        rig.ends(code, "serve", says=words, **usual | {f"POSTHOUSE_{name}": value})
    rig.ends(78, "serve", says="--via")
    rig.ends(64, "serve", "--config", "x", "--via", rig.via, says="--config or --via")


def test_hints(rig: StartRig):
    for typed, hint in (("stop", "systemctl stop"), ("spf", "dns"),
                        ("statsu", "cluster status"),
                        ("cert renew", "certificate renew"),
                        ("cert renew", "config refresh"), ("dkim show a.test", "domain show"),
                        ("queue lsit", "queue list"), ("serve --user me", "POSTHOUSE_VIA_USER"),
                        ("serve --via mx --password=p@ss", "POSTHOUSE_VIA_PASSWORD")):
        rig.ends(64, *typed.split(), says=hint)
    rig.ends(78, "serve", "--data", str(rig.relay.data), RELAYHOST=rig.via,
             says="RELAYHOST is not read; use POSTHOUSE_VIA")


def test_sendmail_finds_the_relay(rig: StartRig):
    data = str(rig.relay.data)
    rig.serve("--via", rig.via, "--data", data, POSTHOUSE_SETTINGS=rig.dns_settings,
              RELAYHOST_PASSWORD=PASSWORD)
    assert rig.relay.daemon.find("RELAYHOST_PASSWORD is not read")
    rig.sendmail("ann@far.test", POSTHOUSE_DATA=data)
    rig.relay.path.write_text(toml(rig.relay.settings))
    rig.ends(75, "sendmail", "bob@far.test", says="takes no mail from sendmail",
             POSTHOUSE_CONFIG=str(rig.relay.path))


def test_sendmail_without_the_settings_needs_a_claimed_folder(rig: StartRig):
    (drop := rig.folder / "spool/posthouse/drop").mkdir(parents=True)
    node = rig.relay
    node.launcher = ["unshare", "--mount", "sh", "-ec", 'mount --bind "$0" /var/spool; exec "$@"',
                     str(rig.folder / "spool")]

    def sendmail(recipient):
        return subprocess.run(
            [*node.launcher, rig.program, "sendmail", "-f", "me@shop.test", recipient], input=b"",
            env=os.environ | {"POSTHOUSE_CONFIG": "/dev/null/unreadable"},
            timeout=PATIENCE_SECONDS).returncode

    rig.start()
    assert sendmail("early@far.test") == 75
    node.settings["relay"]["drop_folder"] = str(drop)
    node.reload()
    wait_for("the claim", (drop / ".relay").is_symlink)
    node.stop()
    assert sendmail("ann@far.test") == 0
    node.start()
    rig.arrived("ann@far.test")
    rig.wait_until_empty()
    wait_for("the file's removal", lambda: not list(drop.glob("*.mail")))
    node.stop()
    del node.settings["relay"]["drop_folder"]
    node.start()
    wait_for("the claim's end", lambda: not os.listdir(drop))
    assert sendmail("late@far.test") == 75


def test_an_application_that_insists_on_a_login(rig: StartRig):
    for address in ("10.1.0.1", "10.2.0.1", "10.3.0.1"):
        assert os.system(f"ip address add {address}/32 dev lo") == 0
    options = ("--via", rig.via, "--data", str(rig.relay.data), "--allow", "10.1.0.0/16")

    def answers(source, *login, mechanism=sasl.plain):
        """Whether AUTH is offered, its reply, and whether the client may then relay."""
        with Client(25, source) as client:
            client.hello()
            return (bool(client.mechanisms), mechanism(client, *login).code,
                    client.envelope(["ann@far.test"]).code == 250)

    rig.serve(*options, "--listen", "25", POSTHOUSE_SETTINGS=rig.dns_settings)
    assert answers("10.1.0.1", "any", "thing", mechanism=sasl.login) == (True, 235, True)
    assert answers("10.2.0.1", "any", "thing") == (False, 502, False)
    with Client(25) as client:
        client.hello()
        sasl.plain(client, "any", "thing").must_be(235)
        sasl.plain(client, "any", "thing").must_be(503)
        rig.accepted(client.submit(MESSAGE, "ann@far.test"))
    assert b"ESMTPA" not in rig.smart_host.mail_for("ann@far.test").content
    rig.relay.command("user", "add", "printer", "--cluster", content="a long password\n")
    rig.wait_until_empty()
    rig.relay.stop()

    listener = '[[listener]]\naddress = "0.0.0.0:25"\nplain_auth_clients = ["10.3.0.1"]\n'
    rig.serve(*options, POSTHOUSE_SETTINGS=rig.dns_settings + listener)
    assert answers("10.3.0.1", "printer", "a long password") == (True, 235, True)
    assert answers("10.3.0.1", "any", "thing") == (True, 535, False)
    assert answers("10.1.0.1", "printer", "wrong") == (True, 535, True)
    assert answers("10.1.0.1", "any", "thing") == (True, 235, True)
    key = rig.relay.ask("key create old --role read")["id"]
    rig.relay.command("key", "revoke", key, "--yes")
    assert answers("10.1.0.1", key, "thing") == (True, 535, True)


def test_an_api_key_is_never_ignored(rig: Rig):
    node = rig.relay
    node.settings["relay"]["auth_accept_any"] = True
    rig.start()
    key = Application(node, "shop", "send", "--test")

    def code(*login):
        with Client(node.port) as client:
            client.hello()
            return sasl.plain(client, *login).code

    assert code(key.id, key.secret) == code("apikey", "x" * len(key.secret)) == 235
    for state in "valid", "revoked":
        for login in (("apikey", key.token), ("shop send", key.secret), (key.token, "x"),
                      ("apikey", f"Bearer {key.token}"), ("apikey", f"phk_PH{'A' * 18}_x")):
            rig.equal(f"the reply to a {state} {login}", code(*login), 535)
        node.run("key", "revoke", key.id, "--yes")
    assert not node.daemon.find("phk_")


def test_a_file_expands_no_variables(rig: StartRig):
    rig.relay.settings["route"][0] |= {"user": "me", "password": "${p@ss}"}
    rig.relay.path.write_text(toml(rig.relay.settings))
    rig.ends(0, "check", "config", "--config", str(rig.relay.path),
             says="route.password has a ${NAME}, which is taken literally")
    rig.relay.environment["POSTHOUSE_VIA"] = rig.via
    rig.start()
    assert rig.relay.daemon.find("ignored: POSTHOUSE_VIA")


def test_warns_of_a_queue_in_memory(rig: StartRig):
    rig.relay.data.mkdir()
    daemon = Daemon("unshare", "--mount", "sh", "-ec",
                    'mount -t tmpfs none "$1"; exec "$0" serve --via "$2" --data "$1"',
                    rig.program, str(rig.relay.data), rig.via, POSTHOUSE_SETTINGS=rig.dns_settings)
    rig.callback(daemon.kill)
    daemon.wait_for_line("is on no volume")


def test_grows_into_a_cluster_with_its_queue(rig: StartRig):
    os.environ["POSTHOUSE_DATA"] = str(rig.relay.data)
    variables = {"POSTHOUSE_VIA": rig.via, "POSTHOUSE_VIA_USER": "me", "POSTHOUSE_LISTEN": "2525",
                 "POSTHOUSE_VIA_PASSWORD": PASSWORD, "POSTHOUSE_SETTINGS": rig.dns_settings}
    rig.smart_host.replies["ann@far.test"] = "450 4.2.1 later"
    rig.serve(**variables)
    with Client(2525) as client:
        rig.accepted(client.submit(MESSAGE, "ann@far.test"))
    peer = f"{LOOPBACK}:{free_port()}"
    rig.ends(0, "init", "--listen", peer)
    rig.relay.stop()
    rig.serve(**variables)
    other = rig.add_relay("b")
    del other.settings["route"]
    other.path.write_text(toml(other.settings))
    token = write_secret(rig.folder / "token", rig.ends(0, "token", "create").encode())
    rig.ends(0, "join", peer, "--join-token-file", token, "--config", str(other.path),
             "--listen", f"{LOOPBACK}:{free_port()}")
    other.start()
    wait_for("the queue on b", lambda: other.get("/v1/queue?state=deferred").get("total") == 1)
    rig.smart_host.replies.clear()

    def has_left():
        """An attempt that was under way may still be deferred after a retry."""
        other.run("queue", "flush")
        return other.get("/v1/queue").get("total") == 0

    wait_for("the empty queue", has_left)
    assert rig.smart_host.mail_for("ann@far.test").session.login == f"me:{PASSWORD}"

    rig.relay.stop()
    rig.serve(**variables | {"POSTHOUSE_VIA_PASSWORD": "another"})
    rig.settle()
    other.send("bob@far.test")
    assert rig.smart_host.mail_for("bob@far.test").session.login == "me:another"
