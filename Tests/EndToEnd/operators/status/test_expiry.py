"""Certificates, keys and refused reloads in the status; a login that outlives its node."""

import json
import signal
import subprocess

from kit.certificates import Certificate
from kit.rig import Rig
from kit.system import PATIENCE_SECONDS, wait_for, write_secret


def test_expiry(rig: Rig) -> None:
    rig.cluster()
    a, b, _ = rig.relays
    expired = Certificate("relay.test", is_expired=True).pem()
    files = {use: write_secret(rig.folder / f"{use}.pem", expired) for use in ("smtp", "api")}
    a.add_listener(tls="starttls", certificate=files["smtp"], key=files["smtp"])
    a.add_api(certificate=files["api"], key=files["api"])
    rig.start()
    check = subprocess.run([rig.program, "check", "config", "--config", a.path], text=True,
                           capture_output=True, timeout=PATIENCE_SECONDS)
    for use, file in files.items():
        wait_for(f"b to name {use}", lambda: file in b.notes("certificate_expired"))  # noqa: B023
        rig.check("its metric", a.metric(
            f'certificate_not_after_seconds{{file="{file}",use="{use}"}}'))
        rig.check("check config to name it", f"{file} expired" in check.stdout + check.stderr)
    b.command("cluster", "health", "--wait", "60s")
    # Its warning ends 20 s after it has expired.
    a.ask("key create brief --role read --expires 20s")
    rig.check("the key", "brief" in wait_for("its warning", lambda: b.notes("key_expiring")))

    a.path.write_text("[nonsense")
    a.daemon.process.send_signal(signal.SIGHUP)
    (rig.folder / "api.pem").write_text("damaged")
    wait_for("both refusals", lambda: all(
        words in b.notes("reload_refused") for words in ("refused its settings", "start again")))
    for use in files:
        (rig.folder / f"{use}.pem").write_bytes(Certificate("relay.test").pem())
    a.reload()
    wait_for("their end", lambda: not b.notes("reload_refused") + b.notes("certificate_expired"))


def test_expired_intermediate(rig: Rig) -> None:
    middle = Certificate("Middle", Certificate("Root", is_ca=True), is_ca=True, is_expired=True)
    file = write_secret(rig.folder / "chain.pem", Certificate("relay.test", middle).pem())
    node, named = rig.relay, f'the issuer "Middle" in {file}'
    node.add_listener(tls="starttls", certificate=file, key=file)
    rig.start()
    wait_for("its warning", lambda: named in node.notes("certificate_expired"))
    rig.equal("the end of the chain", node.metric(
        f'certificate_not_after_seconds{{file="{file}",use="smtp"}}'),
        int(middle.valid_until.timestamp()))
    check = subprocess.run([rig.program, "check", "config", "--config", node.path], text=True,
                           capture_output=True, timeout=PATIENCE_SECONDS)
    rig.check("check config to name it", f"{named} expired" in check.stdout + check.stderr)


def test_login_knows_all_nodes(rig: Rig) -> None:
    def run(*words: str, content: str = "") -> subprocess.CompletedProcess[str]:
        return subprocess.run([rig.program, *words], env={"HOME": str(rig.folder)}, input=content,
                              text=True, capture_output=True, timeout=PATIENCE_SECONDS)

    rig.cluster()
    rig.start()
    a = rig.relay
    wait_for("all URLs", lambda: all("admin_url" in one for one in a.get("/v1/cluster")["nodes"]))
    key = a.ask("key create anna --role admin")["token"]
    rig.equal("the login", run("login", a.url, content=key).returncode, 0)
    a.stop()
    rig.leader()
    status = run("cluster", "status", "-o", "json")
    rig.equal("who answers", json.loads(status.stdout)["node"], "b")
    rig.check("a word about it", "asked b" in status.stderr, status.stderr)
    rig.equal("a named node", run("cluster", "status", "--server", a.url).returncode, 69)
    run("logout")
    rig.equal("what is kept", list((rig.folder / ".config/posthouse").iterdir()), [])
