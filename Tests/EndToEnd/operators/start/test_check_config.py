"""`check config` and `doctor` judge certificates and files as clients and the relay will."""

import json
import os
import subprocess

import pytest

from kit.certificates import PRIVATE_CA, PUBLIC_CA, Certificate
from kit.name_server import Fault
from kit.node import toml
from kit.rig import Rig
from kit.system import PATIENCE_SECONDS, write_secret

NOBODY = 65534
SOME_GROUP = 4242


def command(rig: Rig, *words: str) -> subprocess.CompletedProcess[str]:
    rig.relay.path.write_text(toml(rig.relay.settings))
    return subprocess.run(
        [rig.program, *words, "--config", rig.relay.path], capture_output=True, text=True,
        env=os.environ | rig.relay.environment, timeout=PATIENCE_SECONDS)


def test_chains(rig: Rig) -> None:
    (rig.folder / "roots.pem").write_bytes(PUBLIC_CA.chain)
    rig.relay.environment["SSL_CERT_FILE"] = str(rig.folder / "roots.pem")
    public = Certificate("Public intermediate", PUBLIC_CA, is_ca=True, sends_chain=False)
    private = Certificate("Private intermediate", PRIVATE_CA, is_ca=True, sends_chain=False)
    bare = Certificate("relay.test", public, sends_chain=False).pem()
    indented = b"".join(b"  " + line for line in public.chain.splitlines(keepends=True))
    pem = rig.folder / "tls.pem"
    rig.relay.add_listener(tls="starttls", certificate=str(pem), key=str(pem))
    missing = f'"Public intermediate" is missing from {pem}'
    for name, content, is_whole in (
            ("the whole chain", bare + public.chain, True),
            ("self-signed", Certificate("relay.test").pem(), True),
            ("a private root", Certificate("relay.test", PRIVATE_CA).pem(), True),
            ("a private intermediate", Certificate("relay.test", private).pem(), True),
            ("another intermediate", bare + private.chain, False),
            ("indented", bare + indented, False),
            ("no intermediate", bare, False)):
        with rig.case(name):
            write_secret(pem, content)
            ended = command(rig, "check", "config")
            rig.equal("the exit code", ended.returncode, 0)
            rig.check("the verdict", "is missing" not in ended.stderr if is_whole
                      else missing in ended.stderr, ended.stderr)
            rig.equal("a skipped block", "is skipped" in ended.stderr, name == "indented")
    for name, content, words in (
            ("reversed", public.chain + bare, "are in the wrong order"),
            ("another key", private.pem().replace(private.chain, public.chain), "does not belong")):
        write_secret(pem, content)
        ended = command(rig, "check", "config")
        rig.equal(name, (ended.returncode, words in ended.stderr), (78, True))
    write_secret(pem, bare)
    rig.start()
    rig.check("a warning in the log", rig.relay.daemon.find(f"is missing from {pem}"))
    rig.check("a warning of doctor", missing in rig.relay.run("doctor").stdout)


def test_check_relay_explains_a_login_without_tls(rig: Rig) -> None:
    write_secret(pem := rig.folder / "tls.pem", Certificate("relay.test").pem())
    write_secret(users := rig.folder / "users", b"ann:!\n")
    rig.relay.settings["relay"]["users"] = str(users)
    rig.relay.settings["listener"][0] |= {"tls": "starttls", "certificate": str(pem),
                                          "key": str(pem)}
    for options, status in ((), 77), (("--tls",), 0):
        ended = command(rig, "check", "relay", "--user", "ann", *options, "a@x.test", "b@far.test")
        rig.equal(f"exit code and advice with {options}",
                  (ended.returncode, "add --tls" in ended.stderr), (status, status == 77))


def test_check_relay_uses_only_offered_extensions(rig: Rig) -> None:
    write_secret(pem := rig.folder / "tls.pem", Certificate("relay.test").pem())
    write_secret(users := rig.folder / "users", b"ann:!\n")
    rig.relay.settings["relay"]["users"] = str(users)
    rig.relay.settings["listener"][0] |= {
        "tls": "starttls", "certificate": str(pem), "key": str(pem),
        "hide_extensions": ["SMTPUTF8", "AUTH PLAIN"]}
    for options, to, code in ((("--from", "127.0.0.1"), "b@far.test", 250),
                              (("--from", "127.0.0.1"), "bj\u00f6rn@far.test", 553),
                              (("--tls", "--user", "ann"), "b@far.test", 250),
                              (("--tls", "--user", "eve"), "b@far.test", 535)):
        ended = command(rig, "check", "relay", "-o", "json", *options, "a@x.test", to)
        rig.equal(f"{options} to {to}", json.loads(ended.stdout)["recipients"][0]["code"], code)


@pytest.mark.skipif(os.geteuid() != 0, reason="only root can act as another user")
def test_as_the_relays_user(rig: Rig) -> None:
    node, blocked = rig.relay, rig.folder / "blocked.txt"
    blocked.write_text("ann@example.org\n")
    node.settings["access"] = [{"to_file": str(blocked), "do": "refuse"}]
    rig.folder.chmod(0o755)
    node.path.touch()
    node.data.mkdir()
    os.chown(node.data, NOBODY, NOBODY)
    for name, file, mode, group, status, is_named in (
            ("readable by all", blocked, 0o644, 0, 0, False),
            ("readable by the relay's group", blocked, 0o640, NOBODY, 0, False),
            ("only for root", blocked, 0o640, 0, 78, True),
            ("for a group that a unit may add", blocked, 0o640, SOME_GROUP, 0, True),
            ("a draft of the settings", node.path, 0o600, 0, 0, True)):
        with rig.case(name):
            file.chmod(mode)
            os.chown(file, 0, group)
            ended = command(rig, "check", "config")
            rig.equal("the exit code", ended.returncode, status)
            rig.equal("the file's name", f"cannot read {file}" in ended.stderr, is_named)
            if status:
                rig.check("doctor's finding", f"read {file}" in command(rig, "doctor").stdout)
            file.chmod(0o644)
    os.chown(node.data, 0, 0)
    rig.start()


def test_next_hops_that_the_dns_cannot_tell(rig: Rig) -> None:
    rig.dns.put("known.test", "A", "127.0.0.2")
    rig.dns.faults = {("mute.test", kind): Fault.SERVFAIL for kind in ("A", "AAAA")}
    rig.relay.settings["route"] = [{"domains": [f"at.{name}"], "via": f"smtp://{name}"}
                                   for name in ("known.test", "mute.test", "unknown.test")]
    ended = command(rig, "check", "config")
    rig.equal("the exit code and the warnings", (ended.returncode, ended.stderr.count("next hop")),
              (0, 2))
    rig.contains("the warnings", ended.stderr, "mute.test cannot be looked up",
                 "the next hop unknown.test has no")
