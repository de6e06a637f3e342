"""Checks a real node against the description that it gives of itself.

Schemathesis sends it valid and invalid requests: its own boundary values, and --examples more for
each endpoint.
"""

import collections
import datetime
import json
import re
import subprocess
from pathlib import Path

import pytest

from kit.application import Application
from kit.http_client import Answer, request
from kit.messages import PASSWORD, SENDER
from kit.node import TOKEN, Node, Table, form_cluster
from kit.rig import Rig
from kit.smtp_client import Client
from kit.system import LOOPBACK, ROOT, Failure, free_port, run, wait_for
from tenants.api.test_confinement import operations

TOOLS = ROOT / ".build/openapi/bin"
RUN_SECONDS = 3600
# Each endpoint gets this many random requests. Every run sends all boundary values.
EXAMPLES_SHORT = 5
EXAMPLES_LONG = 25
# Left out: positive_data_acceptance, since a schema cannot say which texts are addresses.
CHECKS = ("not_a_server_error,status_code_conformance,content_type_conformance,"
          "response_headers_conformance,response_schema_conformance,negative_data_rejection,"
          "missing_required_header,unsupported_method,allow_header_conformance,ignored_auth,"
          "error_is_declared")


class FuzzRig(Rig):
    defaults = {"seed": 1}
    # Generated requests name any host.
    needs_own_network = True
    leaves_mail_queued = True

    def prepare(self) -> None:
        if not (TOOLS / "schemathesis").exists():
            raise Failure("schemathesis is missing: run Deploy/setup --tests")

    def configure(self, relay) -> None:
        relay.require_token()
        relay.add_api()
        relay.settings["suppression"] = {"enabled": True}
        relay.settings["account_webhooks"] = {"allow": [LOOPBACK]}
        relay.settings["history"] = {"subjects": True, "keep_content": "1d"}
        # No CA answers there, but a renewal can be requested.
        relay.settings["acme"] = {"names": ["relay.test"], "listen": f"{LOOPBACK}:{free_port()}",
                                  "agree": True, "directory": f"https://{LOOPBACK}:{free_port()}/"}
        relay.settings["feedback"] = {"domain": "bounces.relay.test"}

    def finish(self) -> None:
        self.equal("failed requests", self.relay.logged("an HTTP request has failed"), [])
        # Schemathesis invents the recipients, so only the node can say which it has accepted.
        accepted = [event["to"] for event in self.relay.events(event="accepted")]
        self.expect_mail(SENDER, *accepted)
        if any("@" not in to for to in accepted):
            self.expect_mail(self.relay.settings["delivery"]["postmaster"])


def test_description(rig: FuzzRig) -> None:
    rig.start()
    describes(rig, rig.relay.admin, TOKEN)
    describes(rig, rig.relay.api, Application(rig.relay, "shop").token)


def describes(rig: Rig, address: str, token: str) -> None:
    answer = request(address, "/v1/openapi.json", None, {}, None)
    rig.equal("the status without a token", answer.status, 200)
    (rig.folder / "openapi.json").write_text(answer.text)
    verdict = run(rig.folder, str(TOOLS / "openapi-spec-validator"), "openapi.json")
    rig.equal("the validator's verdict", verdict, "openapi.json: OK")
    # Generators of clients leave out an operation that has such an array.
    arrays = re.findall(r'"type":\s*\[?"array"[^{}]*}', answer.text)
    rig.equal("arrays without items", [array for array in arrays if '"items"' not in array], [])
    for method, path, operation in operations(address):
        target, name = re.sub(r"\{\w+\}", "1-1", path), f"{method} {path}"
        stranger = request(address, target, None, {}, method).status
        rig.equal(f"{name} without the token", stranger, 401 if operation["security"] else 200)
        answer = request(address, target, None, {"Authorization": f"Bearer {token}"}, method)
        is_unrouted = answer.status == 404 and "no_such_path" in answer.text
        rig.check(f"a handler of {name}", answer.status not in (401, 403, 405) and not is_unrouted,
                  answer.text)


def fill(rig: Rig) -> dict[str, list[str]]:
    """Gives every answer something to tell. Returns values that exist, by their parameters."""
    node, recipients = rig.relay, [f"{name}@far.test" for name in ("ok", "later", "never", "held")]
    rig.host.replies["later@far.test"] = "451 4.3.0 Try later"
    rig.host.replies["never@far.test"] = "550 5.1.1 No such user"
    rule = node.request("/v1/queue/hold", {"filter": {"to": "held@far.test"}, "for_ms": 10**8})
    ids = [node.inject(to, meta={"n": 1.50}).json["messages"][0]["id"] for to in recipients]
    node.request("/v1/suppressions/add", {"addresses": ["gone@far.test"]})
    for kind in ("delivered", "deferred", "returned", "held"):
        node.wait_for_event(event=kind)
    wait_for("the deferral", lambda: node.last_replies("deferred"))
    queue_filter = {"id": ids, "from": [SENDER], "to": recipients, "domain": ["far.test"],
                    "state": ["due", "deferred", "held"]}
    key = node.request("/v1/keys", {"name": "anna", "role": "read"}).json["id"]
    for domain in ("kept.test", "gone.test"):
        node.request("/v1/domains", {"domain": domain})
    node.request("/v1/users/gone", {"password": PASSWORD}, method="PUT")
    return {
        **{f"query.{name}": values for name, values in queue_filter.items()},
        **{f"body.filter.{name}": values for name, values in queue_filter.items()},
        "path.id": [ids[1], ids[3], key], "query.q": ids + recipients, "query.event": ["failed"],
        "query.address": ["gone@far.test"], "query.wait": ["0"], "body.site": ["far.test"],
        "body.id": [rule.json["rule"]["id"]], "body.from": [SENDER], "body.to[*]": recipients,
        "body.addresses[*]": ["a@far.test", "gone@far.test"], "body.node": [node.name]}


def examples(known: dict[str, list[str]]) -> dict[str, Table]:
    """A request that succeeds, for each operation that generated ones reach only by chance."""
    message = {"path_parameters": {"id": known["path.id"][0]}}
    kept = {"path_parameters": {"domain": "kept.test"}}
    change = {"node": known["body.node"][0], "dry_run": True}
    action = {"filter": {"to": "held@far.test"}, "dry_run": True}
    bodies = {
        "sendMessage": {"from": SENDER, "to": ["ok@far.test"], "text": "Hello"},
        "cancelRule": {"id": known["body.id"][0]}, "resumeSite": {"site": "far.test"},
        "addSuppressions": {"entries": [{"address": "a@far.test"}]},
        "removeSuppressions": {"addresses": ["a@far.test"]}, "dropDelivered": action,
        **{f"{verb}Mail": action for verb in ("retry", "release")},
        **{f"{verb}Mail": action | {"for_ms": 60_000} for verb in ("hold", "bounce", "drop")},
        **{f"{verb}Node": change for verb in ("drain", "undrain", "remove", "promote", "demote")},
        "transcribeMail": action | {"for_ms": 60_000},
        "rewriteMail": action,
        "moveMail": action | {"to_route": "main"},
        "limitMail": action | {"rate": "600/h", "for_ms": 60_000},
        "addDomain": {"domain": "new.test"},
        "createKey": {"name": "example", "role": "read"},
        "applyConfig": {"text": "[relay]\nmax_received = 50\n"}, "exportConfig": {},
        "rollBackConfig": {"version": 1, "dry_run": True}, "adoptConfig": {"dry_run": True},
        # The pause is for a provider that gets no mail here.
        **{f"{verb}Source": {"source": known["body.node"][0], "provider": "google"}
           for verb in ("pause", "resume")},
        "transferLeader": change}
    return {
        "showMessage": message, "getMessageContent": message,
        "sendFromCommand": {
            "media_type": "application/vnd.posthouse.send",
            "body": json.dumps({"from": SENDER, "to": ["ok@far.test"]}) + "\n\r\nHello\r\n"},
        "revokeKey": {"path_parameters": {"id": known["path.id"][-1]}},
        "showDomain": kept, "rotateDomain": kept | {"body": {}, "media_type": "application/json"},
        "verifyDomain": kept,
        "removeDomain": {"path_parameters": {"domain": "gone.test"}},
        "putUser": {"path_parameters": {"name": "new"}, "body": {"password": PASSWORD},
                    "media_type": "application/json"},
        "removeUser": {"path_parameters": {"name": "gone"}},
        "explainSite": {"query": {"domain": "far.test"}},
        "traceMessages": {"query": {"q": "later@far.test"}},
        **{name: {"body": body, "media_type": "application/json"} for name, body in bodies.items()}}


def body(members: Table) -> Table:
    return {"body": members, "media_type": "application/json"}


def operator_examples(node: Node) -> dict[str, Table]:
    """As `examples`, for what has to be stored first."""
    node.request("/v1/keys", {"name": "mall", "role": "platform"})
    node.request("/v1/config/apply", {"text": "[relay]\nmax_errors = 29\n"})
    with Client(node.port, "127.0.0.2") as client:
        client.submit(b"Subject: Hi\r\n\r\nHi.\r\n", "complaints@bounces.relay.test").must_be(250)
    report = {"path_parameters": {"id": node.get("/v1/reports")["reports"][0]["id"]}}
    for name in ("kept", "gone"):
        node.command("table", "load", name, "-", content="far.test OK\n")
    seal = node.request("/v1/seal/export", method="POST").json
    return {
        "loadTable": {"path_parameters": {"name": "new"}, "query": {"force": "true"},
                      "body": "far.test OK\n", "media_type": "text/plain"},
        "lookUpInTable": {"path_parameters": {"name": "kept"}, "query": {"key": "far.test"}},
        "removeTable": {"path_parameters": {"name": "gone"}},
        "showReport": report, "dropReports": report,
        "compareConfigVersions": {"query": {"version": 1}},
        "importSealKeys": body({"text": seal["text"]}),
        "updatePlatform": {"path_parameters": {"name": "mall"}} | body({"rate": "600/h"}),
        "showAddress": {"query": {"address": "later@far.test"}},
        "eraseAddress": body({"address": "never@far.test"})}


def content_examples(shop: Application) -> dict[str, Table]:
    """One recipient waits, so a manage key reads the message, and no request clears it."""
    mail = {"from": "ann@shop.test", "to": ["ok@far.test", "later@far.test"], "subject": "Hi",
            "text": "Hello", "attachments": [{"filename": "a.pdf", "content": "YQ=="}]}
    sent = shop.request("/v1/messages", mail).id
    shop.node.wait_for_event(id=sent, event="delivered")
    shop.request(f"/v1/messages/{sent}/resend", {})
    part = shop.get(f"/v1/messages/{sent}/content")["attachments"][0]["part"]
    message = {"path_parameters": {"id": sent}}
    return {**dict.fromkeys(("getMessage", "showContent", "getRawMessage"), message),
            "getMessagePart": {"path_parameters": {"id": sent, "part": part}},
            "resendMessage": message | body({}), "sendBatch": body({"messages": [mail]})}


def account_examples(shop: Application, is_operator: bool) -> dict[str, Table]:
    """As `examples`, for what an account owns. Nobody answers its webhooks."""
    def named(answer: Answer) -> Table:
        if answer.status >= 300:
            raise Failure(answer.text)
        return {"path_parameters": {"id": answer.json.get("id") or answer.id}}

    shop.vouch_for("shop.test")
    hook = {"url": f"http://{LOOPBACK}:{free_port()}/", "events": ["expired"]}
    kept, gone = (named(shop.request("/v1/webhooks", hook | {"tags": [tag]})) for tag in "ab")
    tomorrow = datetime.datetime.now(datetime.UTC) + datetime.timedelta(days=1)
    mail = {"from": "ann@shop.test", "to": ["ok@far.test"], "text": "Hello",
            "send_at": tomorrow.isoformat()}
    shown, cancelled = (named(shop.request("/v1/messages", mail)) for _ in range(2))
    since = datetime.datetime.now(datetime.UTC).isoformat()
    key = named(shop.request("/v1/keys", {"name": "limited", "role": "send"}))
    shared = content_examples(shop) | {
        "updateKey": key | body({"networks": ["192.0.2.0/24"]}),
        "createWebhook": body(hook | {"account": shop.account}), "deleteWebhook": gone,
        **dict.fromkeys(("showWebhook", "testWebhook", "listWebhookAttempts"), kept),
        "updateWebhook": kept | body({"description": "Orders"}), "rotateWebhook": kept | body({}),
        "skipWebhookEvent": kept | body({"event_id": "1.1.1-1.0.held"}),
        "replayWebhook": kept | body({"since": since}), "cancelMessage": cancelled}
    if is_operator:
        return shared | {"showAccount": {"path_parameters": {"name": shop.account}}}
    return shared | {"showMessage": shown, "getMessageContent": shown, "showOwnAccount": {},
                     "addSuppressions": body({"entries": [{"address": "a@far.test"}]})}


def settings(known: dict[str, list[str]]) -> str:
    """Generated texts seldom are an address or an id, so most are taken from `known`."""
    tables = [f"[dictionaries.d{n}]\nvalues = {json.dumps(values)}\n"
              for n, values in enumerate(known.values())]
    lines = [f'"{name}" = {{ dictionary = "d{n}", probability = 0.8 }}\n'
             for n, name in enumerate(known)]
    return "".join([*tables, "[parameters]\n", *lines])


def fuzz(rig: Rig, *selection: str) -> None:
    rig.relay.settings["route"][0]["name"] = "main"
    rig.start()
    known = fill(rig)
    given = examples(known) | account_examples(Application(rig.relay, "shop"), is_operator=True)
    given |= operator_examples(rig.relay)
    try_out(rig, rig.relay.admin, TOKEN, known, given, *selection)


def try_out(rig: Rig, address: str, token: str, known: dict[str, list[str]],
            given: dict[str, Table], *selection: str) -> None:
    (rig.folder / "schemathesis.toml").write_text(settings(known))
    names = {operation["operationId"] for _, _, operation in operations(address)}
    rig.equal("examples without an operation", sorted(given.keys() - names), [])
    answers = rig.folder / "answers"
    count = rig.options.examples or (EXAMPLES_LONG if rig.options.long else EXAMPLES_SHORT)
    ended = subprocess.run(
        [TOOLS / "schemathesis", "run", f"http://{address}/v1/openapi.json", *selection,
         "--header", f"Authorization: Bearer {token}", "--checks", CHECKS,
         "--phases", "examples,coverage,fuzzing", "--seed", str(rig.options.seed),
         "--max-examples", str(count), "--generation-database", "none",
         "--max-redirects", "0", "--request-timeout", "120", "--suppress-health-check", "all",
         "--continue-on-failure", "--no-color"],
        cwd=rig.folder, capture_output=True, text=True, timeout=RUN_SECONDS,
        env={"SCHEMATHESIS_HOOKS": str(Path(__file__).resolve().with_name("hooks.py")),
             "ANSWERS": str(answers), "EXAMPLES": json.dumps(given),
             "PYTHONDONTWRITEBYTECODE": "1", "LANG": "C.UTF-8"})
    rig.check(f"no finding:\n{ended.stdout}{ended.stderr}", ended.returncode == 0)
    seen = [line.split() for line in answers.read_text().splitlines()]
    unreached = {name for name, _ in seen} - {name for name, status in seen if status[0] == "2"}
    rig.equal("operations that never succeeded", sorted(unreached & given.keys()), [])
    # An operator has no account, so only `test_applications` gets that answer.
    for name in sorted(unreached - given.keys() - {"showOwnAccount"}):
        print(f"skipped part: the answer of {name}: no request succeeded; add one to `examples`")
    statuses = collections.Counter(status for _, status in seen)
    rig.figures.append(f"{len(seen)} requests: {dict(sorted(statuses.items()))}")


@pytest.mark.slow
def test_reading(rig: FuzzRig) -> None:
    fuzz(rig, "--include-method-regex", "GET|HEAD")


@pytest.mark.long
def test_changing(rig: FuzzRig) -> None:
    fuzz(rig, "--exclude-method-regex", "GET|HEAD", "--exclude-tag", "Cluster")


@pytest.mark.slow
def test_applications(rig: FuzzRig) -> None:
    """With a manage key, which must not revoke itself."""
    rig.start()
    shop, domain = Application(rig.relay, "shop"), SENDER.split("@")[1]
    shop.vouch_for(domain)
    rig.host.replies["later@far.test"] = "451 4.2.0 Try later"
    mail = {"from": SENDER, "to": ["later@far.test"], "text": "Hello"}
    sent = shop.request("/v1/messages", mail).id
    rig.relay.wait_for_event(event="deferred")
    known = {"path.id": [sent], "query.q": [sent], "query.wait": ["0"], "body.from": [SENDER],
             "body.to[*]": ["ok@far.test"], "body.addresses[*]": ["a@far.test"]}
    given: dict[str, Table] = {"traceMessages": {"query": {"q": sent}},
                               "sendMessage": {"body": mail, "media_type": "application/json"}}
    given |= account_examples(shop, is_operator=False)
    rig.relay.command("account", "update", "shop", "--personal-data")
    given |= {"showAddress": {"query": {"address": "later@far.test"}},
              "eraseAddress": body({"address": "never@far.test"})}
    try_out(rig, rig.relay.api, shop.token, known, given, "--exclude-operation-id", "revokeKey")


@pytest.mark.slow
def test_nodes(rig: FuzzRig) -> None:
    """Apart from the others, since a drained node rightly answers mail with 503."""
    fuzz(rig, "--include-path-regex", "^/v1/cluster/")


def test_tokens(rig: FuzzRig) -> None:
    form_cluster(rig.relays, rig.folder)
    rig.relay.settings["cluster"] |= {"ca_key": str(rig.folder / "ca/ca.key"), "share_ca_key": True}
    rig.relay.data.mkdir(0o700)
    (rig.relay.data / "may-found").touch()
    fuzz(rig, "--include-path", "/v1/join-tokens")
