"""Checks sign-in with tokens at Dovecot's submission service, and `check route`."""

import contextlib
import json
import shutil
import subprocess
import threading
import time
from collections.abc import Iterator
from pathlib import Path

import pytest

from kit.certificates import PRIVATE_CA, PUBLIC_CA, Certificate
from kit.next_host import NextHost
from kit.node import TOKEN, Node, Table, toml
from kit.rig import Rig
from kit.system import LOOPBACK, PATIENCE_SECONDS, free_port, run, wait_for, write_secret
from operators.oauth.provider import CLIENT, SCOPE, USER, Answer, Provider, document
from operators.oauth.submission import Submission
from operators.seal.search import search


class OAuthRig(Rig):
    """All mail goes through Dovecot. `shown` collects what commands have printed."""

    programs = {"/usr/lib/dovecot/submission-login": "dovecot-submissiond",
                "dovecot": "dovecot-core"}

    def prepare(self) -> None:
        self.provider = self.enter_context(
            contextlib.closing(Provider(Certificate("login.test", PUBLIC_CA))))
        self.smart_host = self.enter_context(contextlib.closing(Submission(
            Certificate("smart.test", PUBLIC_CA), self.provider.plain_port, self.host.port)))
        for name in ("login.test", "smart.test"):
            self.dns.put(name, "A", LOOPBACK)
        (self.folder / "trusted.pem").write_bytes(PUBLIC_CA.chain)
        self.shown: list[str] = []

    def configure(self, relay: Node) -> None:
        relay.environment["SSL_CERT_FILE"] = str(self.folder / "trusted.pem")
        relay.settings["route"] = [self.route()]

    def file(self, secret: str) -> str:
        return write_secret(self.folder / f"secret{next(self.numbers)}", f"{secret}\n".encode())

    def route(self, refresh_token: str = "") -> Table:
        return {"domains": ["*"], "via": f"smtp://smart.test:{self.smart_host.port}", "user": USER,
                "verify": "none", "oauth_client_id": CLIENT, "oauth_scope": SCOPE,
                "oauth_token_url": f"https://login.test:{self.provider.port}/tenant/token",
                "oauth_client_secret_file": self.file(self.provider.secret),
                "oauth_refresh_token_file": refresh_token and self.file(refresh_token)}

    def give(self, refresh_token: str) -> None:
        for relay in self.relays:
            relay.settings["route"] = [self.route(refresh_token)]

    def start_cluster_without_routes(self) -> None:
        self.cluster()
        for relay in self.relays:
            del relay.settings["route"]
        self.start()

    def sends(self, *nodes: Node) -> None:
        for node in nodes or self.running:
            node.send(to := self.recipient())
            self.arrived(to)

    def revoke(self) -> None:
        """The next mail needs a new connection, and finds its token refused."""
        self.wait_until_empty()
        self.provider.access.clear()
        for node in self.running:
            node.reload()
        # A connection that has signed in before needs no token.
        wait_for("the end of the old connections", lambda: not run(
            self.folder, "ss", "-Htn", "state", "established", f"dport = :{self.smart_host.port}"))

    def says(self, node: Node, words: str, label: str = "oauth_failing") -> None:
        self.checks += 1
        self.shown.append(wait_for(f"{words!r} in the status", lambda: [
            json.dumps(note) for note in node.get("/v1/cluster")["notes"]
            if note["label"] == label and words in note["sentence"]])[0])

    def ends(self, ended: subprocess.CompletedProcess[str], code: int, *lines: str) -> None:
        self.shown.append(output := ended.stdout + ended.stderr)
        missing = [line for line in lines if line not in output]
        self.check(f"exit code {code} with {missing}", ended.returncode == code and not missing,
                   (ended.returncode, output.splitlines()[-6:]))

    def offline(self, *words: str) -> subprocess.CompletedProcess[str]:
        node = self.relay
        node.path.write_text(toml(node.settings))
        return subprocess.run([self.program, *words, "--config", str(node.path)], text=True,
                              env=node.environment, capture_output=True, timeout=PATIENCE_SECONDS)

    @contextlib.contextmanager
    def held_answer(self) -> Iterator[threading.Event]:
        """The event is set once new tokens are valid. They are sent when the block ends."""
        reached, released = threading.Event(), threading.Event()

        def hold() -> None:
            reached.set()
            released.wait(PATIENCE_SECONDS)

        self.provider.before_answer = hold
        try:
            yield reached
        finally:
            released.set()

    def finish(self) -> None:
        node = self.running[0]
        events = node.events()
        self.equal("failures", {one["event"] for one in events} & {"failed", "returned"}, set())
        node.command("backup", "save", str(backup := self.folder / "last-backup"))
        texts = [*self.shown, json.dumps(events), node.command("audit"),
                 *(line for relay in self.relays for run in relay.runs for line in run.lines)]
        files = [backup.read_bytes(), "\n".join(texts).encode()]
        secrets = {text[:12]: text[5:45].encode()
                   for text in [self.provider.secret, *self.provider.issued[-12:]]}
        found = set().union(*(search(file, secrets | {"user": USER.encode()}) for file in files))
        self.equal("of the user and the secrets, found", found, {"user"})


def test_credentials(rig: OAuthRig) -> None:
    node, provider = rig.relay, rig.provider
    with rig.case("without a node"):
        rig.ends(rig.offline("check", "route", "example.org"), 0, "no node runs", "> STARTTLS",
                 "is verified", "> AUTH XOAUTH2\n", "> (secret)", "< 235", "> QUIT", "< 221",
                 f"signed in as {USER}")
    rig.start()
    with rig.case("one token serves all mail"):
        for _ in range(5):
            rig.sends()
        rig.ends(node.run("check", "route", "ann@example.org"), 0, "tried by a", "< 235")
        rig.equal("requests", [form["path"] for form in provider.requests], ["/tenant/token"] * 2)
    with rig.case("a refused token is replaced"):
        for count in (3, 4):
            rig.revoke()
            rig.sends()
            rig.equal("requests", len(provider.requests), count)
    with rig.case("only once"):
        provider.is_mailbox_barred = True
        rig.revoke()
        waiting = [rig.recipient() for _ in range(5)]
        for to in waiting:
            node.send(to)
        rig.says(node, "535 5.7.8", "host_unusable")
        rig.equal("requests", len(provider.requests), 5)
        rig.ends(node.run("check", "route", "example.org"), 65, "trying a new one", "failed: 535")
        provider.is_mailbox_barred = False
        node.retry()
        for to in waiting:
            rig.arrived(to)
    with rig.case("renewed before it expires"):
        provider.lifetime_seconds, provider.rotation = 6, "never"
        rig.revoke()
        rig.sends()
        count = len(provider.requests)
        wait_for("a renewal without mail", lambda: len(provider.requests) > count)
        end = time.monotonic() + 3
        while time.monotonic() < end:
            node.reload()
            rig.sends()
        rig.equal("expired tokens", provider.expired_uses, 0)


@pytest.mark.slow
def test_endpoint(rig: OAuthRig) -> None:
    """Whatever the endpoint does, mail waits, and goes on by itself."""
    node, provider = rig.relay, rig.provider
    provider.is_secret_expired = True
    rig.start()
    rig.says(node, "401 invalid_client: AADSTS7000222")
    rig.check("the remedy", "oauth_client_secret_file" in rig.shown[-1], rig.shown[-1])
    node.send(to := rig.recipient())
    rig.says(node, "used: 451 4.7.0 smart.test: no token", "host_unusable")
    rig.ends(node.run("check", "route", "example.org"), 65, "AADSTS7000222")
    elsewhere = f"Location: http://{LOOPBACK}:{provider.plain_port}/elsewhere\r\n"
    for answer, words in (
            (Answer(307, b"", elsewhere), "a redirect"),
            (Answer(200, b"<html>Sign in</html>", "Content-Type: text/html\r\n"), "with HTML"),
            (Answer(200, b" " * 10_000_000), "longer than"),
            (document(access_token="two\r\nlines"), "without a usable bearer token"),
            (document(400, error="invalid_request", error_description=provider.secret),
             "(secret)")):
        with rig.case(words):
            provider.fault = lambda answer=answer: answer
            node.reload()
            rig.says(node, words)
    # Without a reload, which would end the pause if the node had asked just before it.
    provider.fault = lambda: Answer(429, b"", "Retry-After: 3600\r\n")
    rig.says(node, "answers 429")
    count = len(provider.requests)
    node.send(later := rig.recipient())
    rig.says(node, "429", "host_unusable")
    rig.equal("requests in spite of Retry-After", len(provider.requests), count)
    with rig.case("slow"):
        provider.fault, provider.is_secret_expired = lambda: None, False
        with rig.held_answer() as reached:
            node.reload()
            wait_for("the request", reached.is_set)
            provider.stop_listening()
            wait_for("its end", lambda: node.logged("no new OAuth token", "answer in 15 s"))
    with rig.case("gone"):
        rig.says(node, "refused")
    provider.listen()
    rig.arrived(to)
    rig.arrived(later)
    rig.equal("the status", node.notes("oauth_failing"), "")
    rig.equal("paths", {form["path"] for form in provider.requests}, {"/tenant/token"})


def test_settings(rig: OAuthRig) -> None:
    """No change of settings brings a replaced refresh token back. A new one counts."""
    provider = rig.provider
    rig.start_cluster_without_routes()
    a, _, c = rig.relays

    def apply(token: str) -> None:
        route = rig.route(token)
        (path := rig.folder / "cluster.toml").write_text(toml({"route": [route]}))
        a.command("config", "apply", str(path), "--yes")
        for key in ("oauth_client_secret_file", "oauth_refresh_token_file"):
            Path(route[key]).unlink()

    def renews() -> None:
        newest = [token for token in provider.issued if token in provider.refresh][-1]
        count = len(provider.requests)
        rig.revoke()
        rig.sends()
        rig.equal("spent", provider.spent()[count:], [newest])

    apply(first := provider.consent())
    rig.sends()
    rig.equal("spent by three nodes", provider.spent(), [first])
    for node in rig.relays:
        rig.ends(node.run("check", "route", "example.org"), 0, f"tried by {node.name}")
    rig.ends(rig.offline("check", "route", "example.org", "--local"), 65, "only a running node")
    rig.equal("spent after the checks", provider.spent(), [first])
    renews()
    with rig.case("a wrong token takes nothing away"):
        apply("mistyped")
        for node in rig.relays:
            wait_for("the refusal", lambda n=node: n.logged("no new OAuth token", "invalid_grant"))
        a.command("config", "rollback", "2", "--yes")
        rig.sends()
        renews()
    with rig.case("a new token"):
        provider.refresh.clear()
        apply(second := provider.consent())
        rig.sends()
        rig.equal("spent last", provider.spent()[-1], second)
    with rig.case("a rollback"):
        a.command("config", "rollback", "2", "--yes")
        renews()
    with rig.case("the first token is given again"):
        apply(first)
        c.restart()
        renews()
    rig.equal("reused", provider.reused, [])


def test_quorum(rig: OAuthRig) -> None:
    """The quorum is lost between the endpoint's answer and its commit."""
    provider = rig.provider
    rig.start_cluster_without_routes()
    a, *others = rig.relays
    # Until their next start, the others cannot ask the endpoint, since they do not trust it.
    for node in others:
        trusted = node.environment.pop("SSL_CERT_FILE")
        node.restart()
        node.environment["SSL_CERT_FILE"] = trusted
    a.settings["route"] = others[0].settings["route"] = [rig.route(first := provider.consent())]
    others[0].reload()
    with rig.held_answer() as reached:
        a.reload()
        wait_for("the request", reached.is_set)
        for node in others:
            node.kill()
    wait_for("no quorum", lambda: a.run("cluster", "status").returncode == 11)
    for node in others:
        node.launch()
    for node in others:
        node.wait_until_ready()
    rig.sends()
    rig.equal("spent", provider.spent(), [first])
    rig.revoke()
    a.kill()
    rig.sends()
    rig.equal("reused", provider.reused, [])


def test_restore(rig: OAuthRig) -> None:
    node, provider = rig.relay, rig.provider
    rig.give(provider.consent())
    with rig.case("a stop waits for the answer"):
        with rig.held_answer() as reached:
            rig.start()
            wait_for("the request", reached.is_set)
            node.daemon.process.terminate()
            wait_for("the stop", lambda: node.logged("stopping"))
        node.daemon.process.wait(PATIENCE_SECONDS)
        node.restart()
        rig.revoke()
        rig.sends()
    with rig.case("a kill before the answer, where old tokens stay valid"):
        provider.rotation = "lenient"
        rig.revoke()
        with rig.held_answer() as reached:
            node.send(to := rig.recipient())
            wait_for("the request", reached.is_set)
            node.kill()
        node.start()
        rig.arrived(to)
        rig.equal("reused", provider.reused, provider.spent()[-1:])
    provider.rotation, provider.reused = "strict", []
    rig.wait_until_empty()
    node.command("seal", "export", key := str(rig.folder / "key"))
    node.command("backup", "save", backup := str(rig.folder / "backup"))

    def on_new_machine(*options: str) -> None:
        node.kill()
        shutil.rmtree(node.data)
        rig.ends(rig.offline("backup", "restore", backup, "--yes", *options), 0)
        provider.access.clear()
        node.start()

    with rig.case("with the seal key"):
        on_new_machine("--seal-key", key)
        rig.sends()
    with rig.case("without"):
        on_new_machine()
        rig.check("the loss", f"refresh token of {USER}" in rig.shown[-1], rig.shown[-1])
        node.send(to := rig.recipient())
        rig.says(node, "lost with the seal key")
        provider.rotation = "never"
        rig.give(provider.consent())
        node.reload()
        rig.arrived(to)
        rig.revoke()
        rig.sends()
    rig.equal("reused", provider.reused, [])


def test_routes(rig: OAuthRig) -> None:
    """`check route` for other routes than OAuth's."""
    node, plain = rig.relay, f"smtp://{LOOPBACK}:{rig.host.port}"
    untrusted = rig.enter_context(contextlib.closing(
        NextHost(certificate=Certificate("smart.test", PRIVATE_CA))))
    login = rig.enter_context(contextlib.closing(NextHost(extensions=["AUTH PLAIN"])))
    rig.dns.put("direct.test", "MX", "10 smart.test.")
    node.settings["delivery"] |= {"port": rig.host.port, "tls": "may"}
    node.settings["route"] = [
        {"from": ["*@shop.test"], "via": plain},
        {"domains": ["two.test"], "via": f"smtp://{LOOPBACK}:{free_port()}",
         "fallback": [{"via": plain}]},
        {"domains": ["password.test"], "via": f"smtp://{LOOPBACK}:{login.port}", "user": USER,
         "password": rig.provider.secret},
        rig.route() | {"domains": ["untrusted.test"], "via": f"smtp://smart.test:{untrusted.port}"},
        {"domains": ["moved.test"], "via": "refuse"}]
    rig.start()
    for words, code, *lines in (
            ("direct.test", 0, "MX is used", "connecting to smart.test", "without a sign-in"),
            ("absent.test", 65, "failed: "),
            ("absent.test --from ann@shop.test", 0, f"via {plain}"),
            ("two.test", 65, "refused", f"fallback {plain}", "\nok: "),
            ("password.test", 0, "> AUTH PLAIN (secret)", "< 235"),
            ("untrusted.test", 65, "certificate"),
            ("moved.test", 65, "refuses mail"),
            ("'no domain'", 65, "is not a domain"),
            ("two.test --account nobody", 65, "no account")):
        with rig.case(words):
            rig.ends(node.call(f"check route {words}"), code, *lines)
    rig.equal("as JSON", [host["works"] for host in node.ask("check route two.test")["hosts"]],
              [False, True])
    rig.equal("commands after the greeting", {event.stage for event in rig.host.events},
              {"connect"})
    rig.equal("the status", node.notes("host_unusable"), "")


def test_secret_files(rig: OAuthRig) -> None:
    """The files are replaced as Kubernetes does it, and nobody reloads."""
    node, provider, link = rig.relay, rig.provider, rig.folder / "..data"

    def publish(**secrets: str) -> None:
        (folder := rig.folder / f"..{next(rig.numbers)}").mkdir()
        for name, secret in secrets.items():
            write_secret(folder / name, secret.encode())
        (new := rig.folder / "..new").symlink_to(folder)
        new.replace(link)

    def login() -> str:
        node.send(to := rig.recipient("plain.test"))
        return rig.arrived(to).session.login

    publish(oauth="outdated", password="first", token=TOKEN)
    rig.host.extensions = ["AUTH PLAIN"]
    node.settings["delivery"]["retry"] = ["1h"]
    node.settings["admin"]["token_file"] = f"{link}/token"
    node.settings["route"][0]["oauth_client_secret_file"] = f"{link}/oauth"
    node.settings["route"].insert(0, {
        "domains": ["plain.test"], "via": f"smtp://{LOOPBACK}:{rig.host.port}", "user": "jo",
        "password_file": f"{link}/password"})
    rig.start()
    node.send(waiting := rig.recipient())
    wait_for("the deferral", lambda: node.attempts(waiting))
    with rig.case("waiting mail leaves, and a missing file changes nothing"):
        publish(oauth=provider.secret)
        rig.arrived(waiting)
        node.wait_for_log("secret not read again", "/token")
    with rig.case("an empty file changes nothing"):
        publish(oauth=provider.secret, password="")
        node.wait_for_log("this node's files are not stored", "password is empty")
        rig.equal("the sign-in", login(), "jo:first")
        rig.equal("the old token gets", node.request("/v1/queue").status, 200)
    # The version that stores the password reads the token too, and logs nothing about it.
    publish(oauth=provider.secret, password="second", token=TOKEN[::-1])
    wait_for("the password", lambda: login() == "jo:second")
    wait_for("the end of the first token", lambda: node.request("/v1/queue").status == 401)
    count = len(node.logged("secret read again", "/token"))
    publish(oauth=provider.secret, password="second", token=TOKEN)
    wait_for("the token", lambda: node.logged("secret read again", "/token")[count:])
    wait_for("the first token to work again", lambda: node.request("/v1/queue").status == 200)
    rig.equal("the sign-in", login(), "jo:second")


@pytest.mark.long
def test_takeover(rig: OAuthRig) -> None:
    """The renewing node dies with the answer on its way, and never comes back."""
    provider = rig.provider
    provider.rotation = "lenient"
    rig.start_cluster_without_routes()
    rig.give(first := provider.consent())
    with rig.held_answer() as reached:
        rig.relay.reload()
        wait_for("the request", reached.is_set)
        # The reload gives the route to all nodes, so any of them may renew the token.
        sockets = run(rig.folder, "ss", "-Htnp", "state", "established",
                      f"dport = :{provider.port}")
        [renewing] = (node for node in rig.relays if f"pid={node.daemon.process.pid}," in sockets)
        renewing.kill()
    began = time.monotonic()
    for node in rig.running:
        node.reload()
    rig.sends()
    rig.equal("spent", provider.spent(), [first, first])
    rig.equal("reused", provider.reused, [first])
    rig.figures.append(f"mail left {time.monotonic() - began:.0f} s after the kill")
