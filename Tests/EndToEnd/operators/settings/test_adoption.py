"""`config adopt` while clients sign in and send."""

import contextlib
import statistics
import threading
import time
from collections.abc import Iterator

import pytest

from kit.certificates import Certificate
from kit.dkim_key import Key
from kit.messages import MESSAGE, PASSWORD, USER
from kit.node import Node, reload_all
from kit.smtp_client import Client
from kit.system import Failure, in_background, run, wait_for, write_secret
from operators.settings.settings_rig import (
    ADOPT, APPLY, ROLLBACK, SettingsRig, change, route, verdicts, version)


class Files:
    """Gives each node a route, users and a submission port; only a gets DKIM keys."""

    def __init__(self, rig: SettingsRig, count: int) -> None:
        self.rig, self.key, self.ports = rig, Key(), {}
        self.keys = rig.folder / "keys"
        for domain in ["client.test", *(f"d{number}.test" for number in range(count))]:
            (self.keys / domain).mkdir(parents=True)
            write_secret(self.keys / domain / "s.pem", self.key.pem)
        pem = write_secret(rig.folder / "relay.pem", Certificate("relay.test").pem())
        self.users = rig.folder / "users"
        run(rig.folder, rig.program, "user", "add", USER, "--file", str(self.users),
            content=f"{PASSWORD}\n")
        line = self.users.read_text().splitlines()[-1]
        lines = [line, *(line.replace(USER, f"user{number}") for number in range(count))]
        write_secret(self.users, "\n".join([*lines, ""]).encode())
        for node in rig.relays:
            node.settings |= route(rig.host)
            node.settings["relay"]["users"] = str(self.users)
            node.settings["relay"]["max_messages_per_user_per_hour"] = 1_000_000
            node.settings["dkim"] = {
                "check_dns": False, "keys": f"{self.keys}/{{domain}}/{{selector}}.pem"}
            self.ports[node.name] = node.add_listener(
                mode="submission", tls="starttls", certificate=pem, key=pem)

    def submit(self, node: Node, user: str = USER, password: str = PASSWORD) -> str:
        to = self.rig.recipient()
        self.rig.claimed.add(to)
        with Client(self.ports[node.name]) as client:
            client.sign_in(user, password)
            client.submit(MESSAGE, to).must_be(250)
        return to

    def check_signed(self, recipients: list[str]) -> None:
        self.rig.equal("unsigned mail", [
            to for to in recipients if not self.key.verifies(self.rig.arrived(to).content)], [])

    @contextlib.contextmanager
    def load(self) -> Iterator[None]:
        """No message may be refused or unsigned meanwhile."""
        sent: list[str] = []
        refusals: list[str] = []
        ends = threading.Event()

        def send(node: Node) -> None:
            while not ends.wait(0.02):
                try:
                    sent.append(self.submit(node))
                except (Failure, OSError) as error:
                    refusals.append(f"{node.name}: {error!r}")

        def wait_for_more() -> None:
            count = len(sent) + len(refusals) + 10
            wait_for("more mail", lambda: len(sent) + len(refusals) >= count)

        threads = [threading.Thread(target=send, args=[node]) for node in self.rig.relays]
        for thread in threads:
            thread.start()
        try:
            wait_for_more()
            yield
            wait_for_more()
        finally:
            ends.set()
            for thread in threads:
                thread.join()
        self.rig.equal("refusals", refusals, [])
        self.check_signed(sent)
        self.rig.figures.append(f"{len(sent)} messages during the adoption")


def adopted(found: dict[str, list[dict[str, object]]]) -> dict[object, object]:
    return {group["kind"]: group["count"] for group in found["adopted"]}


def test_adoption(rig: SettingsRig) -> None:
    rig.cluster()
    a, b, c = rig.relays
    files = Files(rig, 20)
    rig.start()
    with rig.case("under load"), files.load():
        found = change(a, ADOPT, {})
        rig.equal("what moved", adopted(found), {"user": 21, "domain": 21})
        rig.equal("the verdicts", verdicts(found), dict.fromkeys("abc", "applied"))
    with rig.case("the files hide no later change"):
        a.command("user", "add", USER, "--cluster", content="a new password\n")
        rig.check("nothing left to do", change(a, ADOPT, {})["unchanged"])
        files.check_signed([files.submit(node, USER, "a new password") for node in rig.relays])
        text = a.get("/v1/config")["text"].replace(f":{rig.host.port}", f":{rig.other.port}")
        change(b, APPLY, {"text": text})
        rig.goes_to(rig.other, *rig.relays)
        change(b, ROLLBACK, {"version": found["version"]})
    with rig.case("a kill in its midst"):
        for name in ("late0", "LATE1"):
            a.command("user", "add", name, "--cluster", content="of the cluster\n")
        line = files.users.read_text().splitlines()[0]
        with files.users.open("a") as users:
            users.writelines(line.replace(USER, f"late{number}") + "\n" for number in range(3_000))
        reload_all(rig.relays)
        told = "\n".join(change(a, ADOPT, {"dry_run": True})["warnings"])
        rig.check("both clashes", "has for: late0" in told and "users: late1" in told, told)

        def adopt() -> None:
            with contextlib.suppress(OSError):
                a.request(ADOPT, {})

        in_background(adopt)
        wait_for("the first rows", lambda: b.get("/v1/users?name=late10")["adopted"]
                 or b.get("/v1/users?name=late10")["users"][0]["hides_cluster"], 0.01)
        a.restart()
        change(a, ADOPT, {})
        rig.check("nothing left to do", change(a, ADOPT, {})["unchanged"])
    with rig.case("without the first node"):
        rig.wait_until_empty()
        a.stop()
        rig.leader()
        files.check_signed([files.submit(node, "late2999") for node in (b, c)])


def timed(rig: SettingsRig, files: Files) -> str:
    """Medians and maxima, for commands given to a and obeyed by all three."""
    node, path = rig.relay, rig.folder / "changed.toml"
    text = node.get("/v1/config")["text"]

    def change_route(number: int) -> None:
        host = (rig.other, rig.host)[number % 2]
        path.write_text(text.replace(f":{rig.host.port}", f":{host.port}"))
        node.command("config", "apply", str(path), "--yes")
        rig.equal("versions", len({version(relay) for relay in rig.relays}), 1)

    def change_password(number: int) -> None:
        node.command("user", "add", USER, "--cluster", content=f"password {number}\n")
        for relay in rig.relays:
            with Client(files.ports[relay.name]) as client:
                client.sign_in(USER, f"password {number}")

    def revoke_key(number: int) -> None:
        node.command("key", "revoke", keys[number]["id"], "--yes")
        bearer = {"Authorization": f"Bearer {keys[number]['token']}"}
        wait_for("a refusal by all", lambda: all(
            relay.request("/v1/cluster", headers=bearer).status == 401 for relay in rig.relays),
            0.005)

    keys = [node.ask(f"key create k{time.monotonic_ns()} --role read") for _ in range(10)]
    parts = []
    for name, act in (("route", change_route), ("password", change_password), ("key", revoke_key)):
        times = []
        for number in range(10):
            start = time.monotonic()
            act(number)
            times.append(time.monotonic() - start)
        parts.append(f"{name} {statistics.median(times):.2f} s (at most {max(times):.2f})")
    return ", ".join(parts)


def adopt_and_time(rig: SettingsRig, count: int) -> None:
    rig.cluster()
    files = Files(rig, count - 1)
    rig.require_token()
    rig.start()
    with files.load():
        start = time.monotonic()
        found = change(rig.relay, ADOPT, {})
        rig.figures.append(f"adopted {adopted(found)} in {time.monotonic() - start:.1f} s")
    rig.figures.append(f"while the nodes still name their old files: {timed(rig, files)}")
    for node in rig.relays:
        del node.settings["relay"]["users"]
        node.reload()
    rig.figures.append(f"without those files: {timed(rig, files)}")


@pytest.mark.measurement
def test_few(rig: SettingsRig) -> None:
    adopt_and_time(rig, 10)


@pytest.mark.measurement
def test_many(rig: SettingsRig) -> None:
    adopt_and_time(rig, rig.options.objects)
