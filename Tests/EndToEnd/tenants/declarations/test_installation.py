"""A whole installation in one file."""

import base64
import secrets
import shutil

import pytest

from kit.dkim_key import Key
from kit.node import Node, Table, stop_all
from kit.system import LOOPBACK, wait_for, write_secret
from tenants.declarations.declared_rig import DeclaredRig
from tenants.webhooks.webhook_rig import Endpoint


def new_token() -> str:
    letters = base64.b32encode(secrets.token_bytes(15)).decode()[:18]
    return f"phk_PH{letters}_{secrets.token_hex(20)}"


def installation(rig: DeclaredRig, tokens: dict[str, str], url: str) -> Table:
    pem = Key().pem
    secret = b"whsec_" + base64.b64encode(secrets.token_bytes(32))
    return {
        "account_webhooks": {"allow": [LOOPBACK]},
        "account": [{"name": name, "rate": "5000/h"} for name in tokens],
        "key": [rig.key("app", token, "send", account=name) for name, token in tokens.items()],
        "domain": [{"name": f"{name}.example", "account": name, "selector": "s1", "verified": True,
                    "key_file": write_secret(rig.folder / f"{name}.pem", pem)} for name in tokens],
        "webhook": [{"name": name, "account": name, "url": f"{url}/{name}",
                     "secret_file": write_secret(rig.folder / f"{name}.secret", secret)}
                    for name in tokens]}


@pytest.mark.parametrize("count", [3, pytest.param(1_000, marks=pytest.mark.long)])
def test_a_cluster_is_rebuilt_from_its_file(rig: DeclaredRig, count: int) -> None:
    rig.cluster()
    for node in rig.relays:
        node.launcher = ["prlimit", "--nofile=1024:1024"]
    relay, endpoint = rig.relay, Endpoint(LOOPBACK)
    rig.callback(endpoint.listener.close)
    tokens = {f"customer-{number}": new_token() for number in range(count)}
    settings = installation(rig, tokens, endpoint.url)

    def send_as_all(at: Node) -> None:
        recipients = {name: rig.recipient() for name in tokens}
        for name, to in recipients.items():
            message = {"from": f"ann@{name}.example", "to": [to], "text": "Hi."}
            rig.equal(name, rig.call(tokens[name], "/v1/messages", message, at=at).status // 100, 2)
        for name, to in recipients.items():
            rig.contains("the signature", "".join(rig.arrived(to).values("DKIM-Signature")),
                         f"d={name}.example")
            endpoint.wait_for(to)

    for run in ("first", "rebuilt"):
        with rig.case(f"the {run} cluster"):
            rig.start()
            wait_for("all rows", lambda: "still storing" not in rig.apply(settings))
            send_as_all(rig.relays[2])
        if run == "first":
            stop_all(rig.relays)
            for node in rig.relays:
                shutil.rmtree(node.data)
    applied = rig.applied()
    rig.apply(settings)
    rig.equal("the changes of a second run", rig.applied(), applied)
    rig.equal("the webhooks", len(relay.ask("webhook list")["webhooks"]), count)
    del settings["key"][0]
    rig.check("a short difference", len(rig.apply(settings).splitlines()) < 20)
    rig.is_in_state(tokens["customer-0"], "disabled")
    del settings["account"][0]
    rig.apply(settings)
    rig.exits(relay.call("account delete customer-0 --yes"), 77, "a domain of customer-0")


def test_mail_waits_for_the_first_lookup_of_a_declared_domain(rig: DeclaredRig) -> None:
    rig.start()
    token, key = rig.generate(), Key()
    rig.dns.put("s1._domainkey.shop.example", "TXT", key.record)
    settings = installation(rig, {"shop": token}, "http://127.0.0.1:9")
    for domain in settings["domain"]:
        domain |= {"verified": False, "key_file": write_secret(rig.folder / "key.pem", key.pem)}
    del settings["webhook"]
    rig.apply(settings)
    message = {"from": "ann@shop.example", "to": [to := rig.recipient()], "text": "Hi."}
    statuses: list[int] = []
    wait_for("a final answer", lambda: statuses.append(
        rig.call(token, "/v1/messages", message).status) or statuses[-1] != 503, 0.02)
    rig.equal("the final answer", statuses[-1] // 100, 2)
    rig.arrived(to)


def test_a_preview_tells_webhooks_by_their_names(rig: DeclaredRig) -> None:
    rig.start()
    settings = installation(rig, {"a": rig.generate(), "b": rig.generate()}, "http://127.0.0.1:9")
    rig.apply(settings | {"webhook": settings["webhook"][1:]})
    lines = [line for line in rig.apply(settings, "--dry-run").splitlines() if "webhook[" in line]
    rig.check("only additions", lines and all(
        line.startswith('+ webhook["a"]') for line in lines), lines)


def test_a_platform_and_its_account_are_declared_together(rig: DeclaredRig) -> None:
    rig.start()
    token = rig.generate()
    settings = {"key": [rig.key("mall", token, "platform")],
                "account": [{"name": "shop", "platform": "mall", "own": False, "users": ["jo"]}]}
    rig.apply(settings)
    rig.equal("its platform", rig.call(token, "/v1/accounts/shop").json["platform"], "mall")
    refusal = rig.call(token, "/v1/accounts/shop", {"reports": "events"}, "PATCH")
    rig.refused(refusal, 409, "declared in the settings")
    del settings["account"]
    rig.apply(settings)
    rig.refused(rig.call(token, "/v1/accounts/shop", method="DELETE"), 403, "only the operator")
