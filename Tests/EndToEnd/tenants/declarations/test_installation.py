"""Many declarations, and declarations before `cluster finalize`."""

import base64
import secrets
import time

import pytest

from kit import releases
from kit.dkim_key import Key
from kit.system import wait_for, write_secret
from tenants.declarations.declared_rig import DeclaredRig


def new_token() -> str:
    letters = base64.b32encode(secrets.token_bytes(15)).decode()[:18]
    return f"phk_PH{letters}_{secrets.token_hex(20)}"


@pytest.mark.long
def test_many(rig: DeclaredRig) -> None:
    rig.cluster()
    for node in rig.relays:
        node.launcher = ["prlimit", "--nofile=1024:1024"]
    rig.start()
    relay, pem = rig.relay, Key().pem
    tokens = {f"customer-{number}": new_token() for number in range(rig.options.accounts)}
    for name in tokens:
        rig.equal("the status", relay.request("/v1/accounts", {"name": name}).status // 100, 2)
    settings = {
        "key": [rig.key("app", token, "send", account=name) for name, token in tokens.items()],
        "domain": [{"name": f"{name}.example", "account": name, "selector": "s1", "verified": True,
                    "key_file": write_secret(rig.folder / f"{name}.pem", pem)} for name in tokens]}

    def apply(what: str) -> str:
        start, used = time.monotonic(), relay.cpu_seconds()
        said = rig.apply(settings)
        rig.figures.append(f"{what}: {time.monotonic() - start:.1f} s, "
                           f"{relay.cpu_seconds() - used:.1f} s of the node's CPU")
        return said

    apply("the first run")
    last, to = list(tokens)[-1], rig.recipient()
    message = {"from": f"ann@{last}.example", "to": [to], "text": "Hi."}
    wait_for("the last account to send", lambda: rig.call(
        tokens[last], "/v1/messages", message, at=rig.relays[2]).status < 300, 0.5)
    rig.arrived(to)
    rig.equal("the keys", len(relay.ask("key list")["keys"]), len(tokens))
    applied = rig.applied()
    apply("no change")
    rig.equal("the changes", rig.applied(), applied)
    del settings["key"][0]
    rig.check("a short difference", len(apply("one change").splitlines()) < 20)
    rig.is_in_state(tokens["customer-0"], "disabled")


@pytest.mark.release("0.6.0")
def test_before_finalize(rig: DeclaredRig) -> None:
    relay, token = rig.relay, rig.generate()
    relay.program = releases.program("0.6.0")
    rig.start()
    relay.program = rig.program
    relay.restart()
    tables = {"key": [rig.key("ci", token)], "domain": [{"name": "shop.example"}]}
    for name, table in tables.items():
        rig.exits(rig.attempt({name: table}), 78, "cluster finalize")
        relay.settings[name] = table
        version = rig.version()
        relay.offline("check", "config")
        rig.exits(relay.run("config", "submit", "--yes"), 78, f"[[{name}]]", "cluster finalize")
        rig.equal("the version", rig.version(), version)
        del relay.settings[name]
    relay.settings |= tables
    relay.restart()
    rig.is_in_state(token, "wrong")
    relay.command("cluster", "finalize", "--yes")
    wait_for("the key", lambda: rig.call(token).status == 200, 0.2)
