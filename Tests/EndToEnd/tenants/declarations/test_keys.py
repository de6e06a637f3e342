"""`[[key]]`: declaring, replacing, revoking and removing API keys."""

import base64
import concurrent.futures
import json

import pytest

from kit import sasl
from kit.http_client import request
from kit.node import toml
from kit.smtp_client import Client
from kit.system import run, wait_for, write_secret
from tenants.declarations.declared_rig import DeclaredRig, id_of, secret_of
from tenants.ses.ses_rig import signed

KEYS_OF_AN_ACCOUNT = 100


def test_life(rig: DeclaredRig) -> None:
    rig.cluster()
    rig.start()
    relay, (first, second, third) = rig.relay, (rig.generate() for _ in range(3))
    relay.command("account", "create", "shop")
    other = relay.ask("key create app --role send --account shop")["token"]

    def declare(token: str, *options: str, role: str = "send") -> str:
        return rig.apply({"key": [rig.key("app", token, role, account="shop")]}, *options)

    def refuses(token: str) -> None:
        rig.exits(rig.attempt({"key": [rig.key("app", token, "send", account="shop")]}), 78,
                  f"{id_of(token)} is revoked")

    with rig.case("a dry run, a run, and a second run"):
        rig.contains("the dry run", declare(first, "--dry-run"), 'key["app"](shop).role')
        rig.is_in_state(first, "wrong")
        declare(first)
        rig.is_in_state(first, "active")
        before = (rig.version(), rig.applied())
        declare(first)
        rig.equal("the version and the changes", (rig.version(), rig.applied()), before)
    with rig.case("commands"):
        rig.exits(relay.call(f"key update {id_of(first)} --all-networks"), 77,
                  "is declared in cluster version")
        declare(first, role="manage")
        rig.refused(rig.call(first, f"/v1/keys/{id_of(first)}", {"all_networks": True}, "PATCH"),
                    409, "own networks")
        manager = relay.ask("key create m --role manage --account shop")["token"]
        rig.refused(rig.call(manager, f"/v1/keys/{id_of(first)}", {"all_networks": True}, "PATCH"),
                    409, "is declared in the settings;")
    with rig.case("removing and restoring"):
        rig.apply({})
        rig.is_in_state(first, "disabled")
        declare(first)
        rig.is_in_state(first, "active")
    with rig.case("a new token, and going back"):
        version = rig.version()
        rig.contains("the warning", declare(second), f"revokes {id_of(first)}")
        rig.is_in_state(first, "revoked")
        rig.contains("the warning", relay.command("config", "rollback", str(version), "--yes"),
                     "is revoked", f"successor {id_of(second)}")
        refuses(first)
        rig.is_in_state(first, "revoked")
        rig.is_in_state(second, "active")
    with rig.case("a new token revokes a disabled one"):
        rig.apply({})
        rig.is_in_state(second, "disabled")
        declare(third)
        rig.is_in_state(second, "revoked")
    with rig.case("a revocation lasts"):
        relay.command("key", "revoke", id_of(third))
        rig.apply({})
        refuses(third)
        rig.is_in_state(third, "revoked")
    rig.is_in_state(other, "active")
    with rig.case("a command's key is taken over by its token"):
        rig.contains("the warning", declare(other), "SES")
        rig.apply({})
        rig.is_in_state(other, "disabled")
    with rig.case("a platform"):
        token = rig.generate()
        rig.apply({"key": [rig.key("Mall", token, "platform")],
                   "domain": [{"name": "mall.example", "account": "platform:mall"}]})
        rig.equal("its domains", [domain["domain"] for domain in
                                  rig.call(token, "/v1/domains").json["domains"]], ["mall.example"])


def test_revoked_before(rig: DeclaredRig) -> None:
    rig.start()
    key = rig.relay.ask("key create ci --role read")
    rig.relay.command("key", "revoke", key["id"])
    declared = {"key": [rig.key("ci", key["token"])]}
    rig.exits(rig.attempt(declared), 78, "is revoked")
    rig.relay.settings |= declared
    rig.relay.path.write_text(toml(rig.relay.settings))
    rig.contains("the warning", rig.relay.command("config", "submit", "--yes"), "is revoked")
    rig.is_in_state(key["token"], "revoked")
    rig.equal("the changes, which make the row permanent", rig.applied(), 1)


@pytest.mark.slow
def test_many_rotations(rig: DeclaredRig) -> None:
    rig.start()
    rig.relay.command("account", "create", "shop")
    for _ in range(2):
        tokens = [rig.generate() for _ in range(KEYS_OF_AN_ACCOUNT)]
        rig.apply({"key": [rig.key(f"app{number}", token, "send", account="shop")
                           for number, token in enumerate(tokens)]})
    rig.exits(rig.relay.call("key create new --role send --account shop"), 75, "100 active keys")
    rig.apply({})
    rig.relay.command("key", "create", "new", "--role", "send", "--account", "shop")
    states = [key["state"] for key in rig.relay.ask("key list --all --account shop")["keys"]]
    rig.equal("the rows", [states.count(state) for state in ("revoked", "disabled", "active")],
              [KEYS_OF_AN_ACCOUNT, KEYS_OF_AN_ACCOUNT, 1])


def test_ways_in(rig: DeclaredRig) -> None:
    relay, token = rig.relay, rig.generate()
    port, api = relay.add_submission(), relay.add_api()
    rig.start()
    relay.command("account", "create", "shop")
    domains = {"domain": [{"name": "shop.example", "account": "shop", "verified": True}]}
    rig.apply(domains | {"key": [rig.key("app", token, "manage", account="shop")]})
    user, password, sender = id_of(token), secret_of(token), "ann@shop.example"
    content = f"From: {sender}\r\n\r\nHi.\r\n".encode()
    with rig.case("SCRAM and SES name the cause"), Client(port) as client:
        client.start_tls()
        rig.contains("the reply", str(sasl.scram(client, user, password)), "535", "declared")
        headers = signed({"id": user, "secret": password}, api, "GET", "/v2/email/account")
        rig.refused(request(api, "/v2/email/account", None, headers), 403, "declared")
    with Client(port) as client, concurrent.futures.ThreadPoolExecutor() as pool:
        client.sign_in(user, password)
        to = rig.recipient()
        rig.accepted(client.submit(content, to, sender=sender))
        rig.arrived(to)
        wait_for("the delivery", lambda: relay.events(event="delivered"))
        waiting = pool.submit(rig.call, token, "/v1/events?after=now&wait=25s")
        rig.apply(domains)
        rig.refused(waiting.result(), 401, "disabled")
        reply = client.submit(content, rig.recipient(), sender=sender)
        rig.check("that the session can send no more", reply.code >= 400, str(reply))
    with Client(port) as client:
        client.start_tls()
        sasl.plain(client, user, password).must_be(535)


def test_refusals(rig: DeclaredRig) -> None:
    rig.start()
    relay, token = rig.relay, rig.generate()
    made = relay.ask("key create made --role read")
    forged = f"phk_{made['id']}_{secret_of(token)}"
    good = rig.key("good", token)
    route = {"domains": ["a.test"], "via": "smtp://next.test", "user": "a",
             "password_file": good["token_file"]}
    for settings, words in (
            ({"key": [good, rig.key("twin", token)]}, "is also on"),
            ({"key": [good, rig.key("other", rig.generate()) | {"name": "good"}]}, "is also on"),
            ({"key": [rig.key("short", token[:-1])]}, "does not begin with a token"),
            ({"key": [rig.key("forged", forged)]}, "belongs to another secret"),
            ({"key": [good | {"token_file": token}]}, "is a token"),
            ({"key": [good | {"name": token}]}, "is a token"),
            ({"key": [good | {"role": "boss"}]}, "role takes one of"),
            ({"key": [good | {"role": "send"}]}, "need an account"),
            ({"key": [good | {"role": "send", "account": "nobody"}]}, "no account nobody"),
            ({"key": [good | {"networks": []}]}, "networks is empty"),
            ({"key": [good | {"networks": [f"10.0.0.{n}" for n in range(33)]}]}, "1 to 32"),
            ({"key": [good], "route": [route]}, "is the token_file of")):
        with rig.case(words):
            ended = rig.attempt(settings, "--force")
            rig.exits(ended, 78, words)
            rig.check("no token", secret_of(token)[:-1] not in ended.stdout + ended.stderr)
    rig.is_in_state(made["token"], "active")


def test_callers(rig: DeclaredRig) -> None:
    rig.start()
    boss, limited, new = (rig.generate() for _ in range(3))
    keys = [rig.key("boss", boss, "admin")]
    rig.apply({"key": keys})
    with rig.case("the last admin key"):
        rig.exits(rig.attempt({}), 78, "last admin key")
        rig.exits(rig.attempt({"key": [keys[0] | {"role": "read"}]}), 78, "last admin key")
    keys.append(rig.key("limited", limited, "admin", networks=["127.0.0.0/8"]))
    rig.apply({"key": keys}, token=boss)
    with rig.case("the caller's own key"):
        rig.exits(rig.attempt({"key": keys[1:]}, token=boss), 78, "the key that you use")
        rig.exits(rig.attempt({"key": [rig.key("boss", new, "admin"), keys[1]]}, token=boss), 78,
                  "the key that you use")
        rig.key("boss", boss)
    with rig.case("a caller with networks"):
        for more in ({}, {"networks": ["127.0.0.1", "10.0.0.0/8"]}):
            rig.exits(rig.attempt({"key": [*keys, rig.key("new", new, **more)]}, token=limited), 77,
                      "networks")
        keys.append(rig.key("new", new, "operate", networks=["127.0.0.1"]))
        rig.apply({"key": keys}, token=limited)
        rig.exits(rig.attempt({"key": [*keys[:2], rig.key("new", new)]}, token=limited), 77,
                  "networks")
    with rig.case("another role"):
        rig.exits(rig.attempt({"key": keys[:2]}, token=new), 77)
    rig.is_in_state(boss, "active")


def test_no_token_is_stored(rig: DeclaredRig) -> None:
    rig.cluster()
    relay = rig.relay
    tokens = {way: rig.generate() for way in ("file", "watch", "apply", "refresh", "add", "http")}
    own = rig.key("own", tokens["file"])
    for node in rig.relays:
        node.settings["key"] = [own]
    rig.start()
    with rig.case("a node's file, and a changed token file"):
        wait_for("the key", lambda: rig.call(tokens["file"]).status == 200, 0.2)
        rig.key("own", tokens["watch"])
        wait_for("the new key", lambda: rig.call(tokens["watch"]).status == 200, 0.2)
        rig.settle()
        rig.is_in_state(tokens["file"], "revoked")
    with rig.case("the HTTP API"):
        files = [{"name": "t", "content": base64.b64encode(tokens["http"].encode()).decode()}]
        text = toml({"key": [{"name": "http", "role": "read", "token_file": "t"}]})
        rig.equal("the status",
                  relay.request("/v1/config/apply", {"text": text, "files": files}).status, 200)
        rig.is_in_state(tokens["http"], "active")
    with rig.case("the commands"):
        rig.apply({"key": [rig.key("ci", tokens["apply"])]})
        path = rig.key("ci", tokens["refresh"])["token_file"]
        relay.command("config", "refresh", path)
        rig.is_in_state(tokens["apply"], "revoked")
        version = rig.version()
        relay.command("config", "refresh", path)
        rig.equal("the version", rig.version(), version)
        relay.command("config", "add", "-", "--yes",
                      content=toml({"key": [rig.key("added", tokens["add"])]}))
        rig.is_in_state(tokens["add"], "active")
    with rig.case("an export can be applied"):
        version, folder = rig.version(), rig.folder / "export"
        relay.command("config", "export", str(folder))
        rig.contains("the export", "".join(path.read_text() for path in folder.iterdir()),
                     f"{id_of(tokens['add'])}:sha256:")
        relay.command("config", "apply", str(next(folder.glob("*.toml"))), "--yes")
        rig.equal("the version", rig.version(), version)
    shown = [relay.command(*line.split()) for line in (
        "config history", "config show", "audit -o json", "key list --all -o json")]
    found = ["\n".join(shown + rig.transcript()).encode()]
    for number in range(1, rig.version() + 1):
        exported = relay.request("/v1/config/export", {"version": number}).json
        found += [json.dumps(exported).encode(), base64.b64decode(exported["bundle"])]
    found += [path.read_bytes() for node in rig.relays for path in node.data.rglob("*")
              if path.is_file()]
    for way, token in tokens.items():
        rig.check(f"no token from {way}", secret_of(token).encode() not in b"".join(found))


def test_reload_reads_an_applied_file(rig: DeclaredRig) -> None:
    rig.start()
    first, second = rig.generate(), rig.generate()
    rig.apply({"key": [rig.key("ci", first)]}, "--node-config", str(rig.relay.path))
    version = rig.version()
    rig.relay.reload()
    rig.equal("the version", rig.version(), version)
    rig.equal("the notes", rig.relay.notes("files_ignored"), "")
    rig.key("ci", second)
    rig.relay.reload()
    wait_for("the new key", lambda: rig.call(second).status == 200, 0.2)
    rig.is_in_state(first, "revoked")


def test_generate(rig: DeclaredRig) -> None:
    made = json.loads(run(rig.folder, rig.program, "key", "generate", "-o", "json"))
    rig.equal("the id", made["id"], id_of(made["token"]))
    rig.check("another token each time", made["token"] != rig.generate())
    rig.relay.settings["key"] = [
        {"name": "a", "role": "read", "token_file": write_secret(rig.folder / "t", b"none\n")}]
    rig.ends(rig.relay.offline("check", "config"), 78, "does not begin with a token")
