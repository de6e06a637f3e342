"""Who is let in by a signature, and that a repeated request sends once."""

import contextlib
import datetime
import http.client
import json
from typing import Any

import botocore.auth
from botocore.awsrequest import AWSRequest
from botocore.credentials import Credentials

from kit.http_client import Answer, request
from kit.node import Node, Table
from kit.system import PATIENCE_SECONDS, wait_for
from tenants.ses.ses_rig import SHOP, SESRig, signed, simple

SEND = "/v2/email/outbound-emails"
ACCOUNT = "/v2/email/account"


def post(node: Node, key: Table, members: Table, fields: dict[str, str] | None = None) -> Answer:
    body = json.dumps(members).encode()
    return request(node.api, SEND, body,
                   signed(key, node.api, "POST", SEND, body) | (fields or {}))


def signed_at(key: Table, address: str, offset: datetime.timedelta) -> dict[str, str]:
    stamp = (datetime.datetime.now(datetime.UTC) + offset).strftime("%Y%m%dT%H%M%SZ")
    ask = AWSRequest("GET", f"http://{address}{ACCOUNT}", {"X-Amz-Date": stamp})
    ask.context["timestamp"] = stamp
    signer = botocore.auth.SigV4Auth(Credentials(key["id"], key["secret"]), "ses", "eu-west-1")
    digits = signer.signature(signer.string_to_sign(ask, signer.canonical_request(ask)), ask)
    return {"X-Amz-Date": stamp, "Authorization": f"AWS4-HMAC-SHA256 Credential={signer.scope(ask)}"
            f",SignedHeaders=host;x-amz-date,Signature={digits}"}


def begin_upload(rig: SESRig, key: Table, body: bytes) -> http.client.HTTPConnection:
    """Sends all but the last byte."""
    address = rig.relay.api
    kept = rig.enter_context(
        contextlib.closing(http.client.HTTPConnection(address, timeout=PATIENCE_SECONDS)))
    kept.request("POST", SEND, body[:-1],
                 signed(key, address, "POST", SEND, body) | {"Content-Length": str(len(body))})
    return kept


def test_signatures(rig: SESRig) -> None:
    rig.relay.settings["api"]["url"] = "https://mail.example.com"
    rig.open_shop()
    node, address, key = rig.relay, rig.relay.api, rig.sender
    wrong, unknown = key | {"secret": "x" * 40}, key | {"id": "PH" + "A" * 18}
    rig.fails("403 SignatureDoesNotMatch", "", rig.client("ses", wrong).get_send_quota)
    rig.fails("403 InvalidClientTokenId", "", rig.client("ses", unknown).get_send_quota)
    rig.equal("the right secret", rig.client("sesv2").get_account()["SendingEnabled"], True)
    rig.fails("403 InvalidSignatureException", "", rig.client("sesv2", wrong).get_account)
    operator = node.ask("key create anna --role admin")
    rig.fails("403 UnrecognizedClientException", "", rig.client("sesv2", operator).get_account)
    rig.refused(request(address, ACCOUNT), 403, "no Authorization")
    rig.refused(request(address, ACCOUNT, None, {"Authorization": f"Bearer {key['token']}"}),
                400, "AWS4-HMAC-SHA256")
    rig.equal("the admin port", request(
        node.admin, ACCOUNT, None, signed(key, node.admin, "GET", ACCOUNT)).status, 401)
    body = json.dumps(simple(rig.recipient())).encode()
    with rig.case("a signature for another request"):
        fields = signed(key, address, "POST", SEND, body)
        rig.refused(request(address, SEND, body.replace(b"Hello", b"Jello"), fields), 403, "match")
        rig.refused(request(address, SEND + "?a=b", body, fields), 403, "match")
        rig.refused(request(address, SEND, body, fields | {"Host": "other.test"}), 403, "Host")
    for minutes, status, words in ((-10, 200, "SendQuota"), (10, 200, "SendQuota"),
                                   (-16, 403, "Signature expired"), (-1440, 403, "expired"),
                                   (60, 403, "not yet current")):
        answer = request(address, ACCOUNT, None,
                         signed_at(key, address, datetime.timedelta(minutes=minutes)))
        rig.refused(answer, status, words)
        rig.check("our clock in the answer", answer.headers["Date"])
    with rig.case("a balancer that changes Host"):
        for host, more in (("mail.example.com", {}),
                           ("a.test:8", {"X-Forwarded-Host": "a.test:8"})):
            fields = signed(key, host, "GET", ACCOUNT) | more
            rig.equal("the status", request(address, ACCOUNT, None, fields).status, 200)
    with rig.case("a key that is revoked during an upload"):
        kept = begin_upload(rig, key, body)
        node.ask(f"key revoke {key['id']}")
        kept.send(body[-1:])
        rig.equal("the status", kept.getresponse().status, 403)
    for stranger in (unknown, key):
        rig.equal("a refusal before the body has come",
                  begin_upload(rig, stranger, body).getresponse().status, 403)
    with rig.case("many wrong signatures from one address"):
        fields = signed(rig.manager | {"secret": "x" * 40}, address, "GET", ACCOUNT)
        rig.check("a 503", any(request(address, ACCOUNT, None, fields).status == 503
                               for _ in range(1000)))
        rig.check("the right secret to pass", rig.client("sesv2", rig.manager).get_account())
    rig.check("no secret in the log", key["secret"] not in "".join(rig.transcript()))


def test_retries(rig: SESRig) -> None:
    rig.cluster()
    rig.open_shop()
    a, b, c = rig.relays

    def queued(node: Node, key: Table, members: Table, fields: dict[str, str]) -> str:
        """As an SDK does, it repeats after a 5xx."""
        def attempt() -> Answer | None:
            answer = post(node, key, members, fields)
            return answer if answer.status < 500 else None

        return str(wait_for("an answer", attempt).json["MessageId"])

    def count(to: str) -> int:
        rig.wait_until_empty()
        rig.arrived(to)
        return rig.host.copies[to]

    with rig.case("boto3 loses an answer, and its next attempt lands on another node"):
        client, to, ids = rig.client("sesv2", attempts=9), rig.recipient(), []

        def lose_first(response: Any, **_: object) -> int | None:
            ids.extend([response[1]["MessageId"]] if "MessageId" in response[1] else [])
            return 0 if len(ids) == 1 else None

        def balance(request: Any, **_: object) -> None:
            request.headers["Host"] = a.api
            request.url = request.url.replace(a.api, (b if ids else a).api)

        client.meta.events.register_first("needs-retry.sesv2", lose_first)
        client.meta.events.register("before-send", balance)
        client.send_email(**simple(to))
        rig.equal("answers, ids and messages", (len(ids), len(set(ids)), count(to)), (2, 1, 1))
    same = {"amz-sdk-invocation-id": "one"}
    with rig.case("an id that is used for another message, or by another account"):
        other = rig.account("other")
        rig.publish(a.ask(f"domain add {SHOP} --account other --verified"))
        to = rig.recipient()
        ids = [queued(a, rig.sender, simple(to), same), queued(b, other, simple(to), same),
               queued(c, rig.sender, simple(to, "Another"), same),
               queued(a, rig.sender, simple(to, "Another"), same)]
        rig.equal("ids and messages", (len(set(ids)), count(to)), (3, 3))
    with rig.case("no id"):
        to = rig.recipient()
        for _ in range(2):
            queued(a, rig.sender, simple(to), {})
        rig.equal("the messages", count(to), 2)
    with rig.case("the field of PHP's SDK, and a node that dies"):
        to, fields = rig.recipient(), {"aws-sdk-invocation-id": "two"}
        first = queued(c, rig.sender, simple(to), fields)
        count(to)
        c.kill()
        rig.equal("the id", queued(b, rig.sender, simple(to), fields), first)
        rig.equal("the messages", count(to), 1)
