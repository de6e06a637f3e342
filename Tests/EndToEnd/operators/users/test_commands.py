"""How a command finds its node: through the socket on a node, and by a login elsewhere."""

import hashlib
import os
import pty
import select
import ssl
import subprocess
from pathlib import Path

import pytest

from kit.certificates import Certificate
from kit.messages import SENDER
from kit.node import TOKEN, Node
from kit.rig import Rig
from kit.system import LOOPBACK, PATIENCE_SECONDS, Failure, run, wait_for, write_secret

Ended = subprocess.CompletedProcess[str]


class Shell:
    """A user with a home of their own, and only these variables."""

    def __init__(self, rig: Rig, **variables: str) -> None:
        self.rig, self.home = rig, rig.folder / "home"
        self.home.mkdir(exist_ok=True)
        self.variables = {name: value for name, value in os.environ.items()
                          if not name.startswith(("POSTHOUSE_", "XDG_"))}
        self.variables |= {"HOME": str(self.home), **variables}

    def run(self, line: str, content: str = "", **variables: str) -> Ended:
        has_node = ("POSTHOUSE_CONFIG" in self.variables | variables or "--server" in line
                    or (self.home / ".config/posthouse/server").exists())
        # It would ask a node of the machine that runs this test.
        if not has_node and not line.startswith(("login", "logout")):
            raise Failure(f"no login for {line}")
        return subprocess.run([self.rig.program, *line.split()], input=content, text=True,
                              env=self.variables | variables, capture_output=True, check=False,
                              timeout=PATIENCE_SECONDS)

    def ends(self, line: str, status: int, words: str, content: str = "", **variables: str) -> None:
        ended = self.run(line, content, **variables)
        said = ended.stdout + ended.stderr
        self.rig.check(f"{line} to end with {status} and {words!r}",
                       ended.returncode == status and words in said, (ended.returncode, said))

    def converse(self, line: str, *turns: tuple[str, str]) -> str:
        """At a terminal: waits for each prompt, and answers. Returns all that was shown."""
        ours, theirs = pty.openpty()
        with subprocess.Popen([self.rig.program, *line.split()], env=self.variables, stdin=theirs,
                              stdout=theirs, stderr=theirs) as process:
            shown = ""
            for prompt, answer in turns:
                while prompt not in shown:
                    if not select.select([ours], [], [], PATIENCE_SECONDS)[0]:
                        process.kill()
                        raise Failure(f"no {prompt!r} in {shown!r}")
                    shown += os.read(ours, 4_096).decode()
                os.write(ours, answer.encode())
        os.close(ours)
        os.close(theirs)
        return shown


def secure(rig: Rig, node: Node, chain: bool = True) -> str:
    """Gives the port TLS and the admin token. Returns the fingerprint of a new authority."""
    folder = rig.folder / f"pki-{next(rig.numbers)}"
    run(rig.folder, rig.program, "ca", "init", str(folder))
    run(rig.folder, rig.program, "ca", "issue", str(folder), "--node", "n", "--address", LOOPBACK)
    authority, leaf = (folder / "ca.pem").read_text(), folder / "n.pem"
    leaf.write_text(leaf.read_text() + (authority if chain else ""))
    node.require_token()
    node.settings["admin"] |= {"certificate": str(leaf), "key": str(folder / "n.key")}
    return hashlib.sha256(ssl.PEM_cert_to_DER_cert(authority)).hexdigest()


def test_root(rig: Rig) -> None:
    node = rig.relay
    # Longer than the path of a socket may be.
    node.data = rig.folder / ("d" * 120)
    drop = rig.folder / "drop"
    drop.mkdir()
    node.settings["node"]["data"] = str(node.data)
    node.settings["relay"]["drop_folder"] = str(drop)
    pem = write_secret(rig.folder / "admin.pem", Certificate("elsewhere.test").pem())
    node.require_token()
    node.settings["admin"] |= {"certificate": pem, "key": pem}
    node.start()
    shell = Shell(rig, POSTHOUSE_CONFIG=str(node.path), POSTHOUSE_DROP_FOLDER=str(drop))
    rig.equal("the socket's mode", (node.data / "admin.sock").stat().st_mode & 0o777, 0o600)
    good = node.path.read_text()
    faults = {"none": good, "no TOML": good.replace("[admin]", "[admin\nlisten = \""),
              "a wrong value": good.replace("loops = 3", 'loops = "x"'),
              "another port": good.replace(node.admin, f"{LOOPBACK}:1")}
    for fault, text in faults.items():
        with rig.case(f"fault: {fault}"):
            node.path.write_text(text)
            shell.ends("cluster status", 0, "HEALTHY")
            shell.ends("sendmail -bp", 0, "Mail queue is empty")
            shell.ends("sendmail -q", 0, "")
    node.path.write_text(good)
    with rig.case("mail"):
        recipient = rig.recipient()
        shell.ends(f"send -f {SENDER} {recipient}", 0, "-", content="Subject: x\n\nx\n")
        rig.arrived(recipient)
    with rig.case("a key has only its own rights"):
        made = shell.run("key create k --role read")
        key = write_secret(rig.folder / "key", made.stdout.encode())
        shell.ends(f"queue list --token-file {key}", 0, "")
        shell.ends(f"queue drop --all --yes --token-file {key}", 77, "role read")
    with rig.case("a user who cannot sign in yet"):
        shell.ends("user add app --cluster", 0, "signing in needs TLS", content="secret\n")
    with rig.case("a node that was killed leaves its socket"):
        node.kill()
        shell.ends("cluster status", 69, f"no node answers at {node.admin}")
        node.start()
        Path(node.settings["admin"]["token_file"]).unlink()
        shell.ends("cluster status", 0, "HEALTHY")
    with rig.case("a node that stops removes it"):
        node.stop()
        rig.check("no socket", not (node.data / "admin.sock").exists())


@pytest.mark.parametrize("line", [
    "check config", "check relay a@relay.test b@far.test", "check sender a@relay.test",
    "provider show far.test", "init", "join 127.0.0.1:1 --join-token-file TOKEN",
    "backup save --offline BACKUP", "backup restore BACKUP --dry-run", "cluster recover --dry-run"])
def test_the_variable_names_the_settings_file(rig: Rig, line: str) -> None:
    """Otherwise the commands of one shell would act on two different nodes."""
    named, other = rig.folder / "named.toml", rig.folder / "other"
    (other / "etc").mkdir(parents=True)
    # A command that ignores the variable finds the second file, and not the one of this machine.
    for path in (named, other / "etc/posthouse.toml"):
        path.write_text("[relay\n")
    line = line.replace("BACKUP", f"{rig.folder}/backup").replace("TOKEN", "/dev/null")
    shell = Shell(rig, POSTHOUSE_CONFIG=str(named), POSTHOUSE_DATA=str(other))
    shell.ends(line, 78, f"{named}:1")


@pytest.mark.parametrize("line", [
    "init --listen :", "join 127.0.0.1:1 --join-token-file /dev/null"])
def test_a_mistyped_variable_creates_no_node(rig: Rig, line: str) -> None:
    """If the command went on, its faulty option would keep it from this machine's folders."""
    Shell(rig, POSTHOUSE_CONFIG=f"{rig.folder}/posthouse.tml").ends(line, 66, "cannot find")


def test_login(rig: Rig) -> None:
    node, other = rig.relay, rig.add_relay("b")
    fingerprint = secure(rig, node)
    other.require_token()
    rig.start()
    shell, url = Shell(rig), f"https://{node.admin}"
    on_node = {"POSTHOUSE_CONFIG": str(node.path)}
    key = wait_for("a key", lambda: shell.run("key create anna --role read", **on_node).stdout)
    kept = shell.home / ".config/posthouse"
    with rig.case("nothing is kept after a refusal"):
        shell.ends(f"login {url}", 77, fingerprint, content=key)
        shell.ends(f"login {url} --fingerprint {'0' * 64}", 77, "was not sent", content=key)
        stated = f"login {url} --fingerprint {fingerprint}"
        shell.ends(stated, 77, "nothing was kept", content=key[:-5] + "AAAA")
        shell.ends(stated, 65, "empty")
        shell.ends(f"login http://{node.admin}", 69, "use https://", content=key)
        shell.ends(f"login {url.replace(LOOPBACK, 'localhost')}", 69, "certificate", content=key)
        rig.check("no file", not kept.exists())
    with rig.case("at a terminal"):
        shown = shell.converse(f"login {url}", ("[y/N]", "y\n"), ("Key:", key), ("logged in", ""))
        rig.check("the fingerprint, the role, and not the key", fingerprint in shown
                  and "anna, role read" in shown and key.strip() not in shown, shown)
        rig.equal("the modes", {path.stat().st_mode & 0o777 for path in kept.rglob("*")},
                  {0o600, 0o700})
        shell.ends("cluster status", 0, "HEALTHY")
        shell.ends("sendmail -bp", 0, "empty", POSTHOUSE_DROP_FOLDER=str(rig.folder / "none"))
        shell.ends("queue drop --all --yes", 77, "role read")
    with rig.case("the order"):
        token = node.settings["admin"]["token_file"]
        shell.ends("key list", 0, "anna", POSTHOUSE_TOKEN_FILE=token)
        shell.ends("queue drop --all --yes", 0, "", **on_node)
    with rig.case("a kept key goes to no other server"):
        shell.ends(f"login {url}", 0, "as token", content=TOKEN)
        shell.ends(f"cluster status --server {other.url}", 77, "posthouse login")
        shell.ends(f"login {other.url}", 0, "as token", content=TOKEN)
        shell.ends("cluster status -o json", 0, '"leader":"b"')
        shell.ends(f"cluster status -o json --server {url}", 0, '"leader":"a"')
        shell.ends(f"logout {other.url}", 0, "logged out")
        shell.ends(f"cluster status --server {other.url}", 77, "")
    with rig.case("a key that others can read, and a revoked one"):
        shell.ends(f"login {url}", 0, "as anna", content=key)
        file, = kept.glob("*/key")
        file.chmod(0o644)
        shell.ends("cluster status", 77, "chmod 600")
        file.chmod(0o600)
        shell.ends("key revoke anna --yes", 0, "", **on_node)
        shell.ends("cluster status", 77, f"posthouse login {url} with a new key")
    with rig.case("another authority"):
        secure(rig, node, chain=False)
        node.reload()
        shell.ends("cluster status", 69, "no secure connection")
        shell.ends(f"login {url}", 77, "--ca", content=TOKEN)
        ca = Path(node.settings["admin"]["key"]).with_name("ca.pem")
        shell.ends(f"login {url} --ca {ca} --token-file {token}", 0, "as token")
        ca.unlink()
        shell.ends("cluster status", 0, "HEALTHY")
    with rig.case("logout"):
        shell.ends("logout", 0, "logged out")
        rig.equal("the files", list(kept.iterdir()), [])
        shell.ends(f"logout {url}", 66, "no login")
    node.stop()
    other.stop()
