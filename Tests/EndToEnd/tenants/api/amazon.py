"""A request for each of the operations of SES, and a signature for it."""

import datetime
import hashlib
import hmac
import json
import re
from urllib.parse import quote, urlencode

from kit.application import Application
from kit.http_client import Answer, request
from kit.system import ROOT


def served() -> set[str]:
    """The operations that the program has; those of version 2 begin with v2."""
    routes = next(ROOT.glob("Sources/**/SESRoutes.swift")).read_text()
    actions = next(ROOT.glob("Sources/**/SESAction.swift")).read_text()
    return {*(f"v2{name}" for name in re.findall(r'add\(\s*v2: .*"([A-Z]\w+)"', routes)),
            *re.findall(r'case \w+ = "(\w+)"', actions)}


def requests(account: str) -> list[tuple[str, str, str, str]]:
    """Name, method, path and body. Each names what the account has, wherever it can.

    What adds something comes last, so that the others find nothing of the caller's own.
    """
    domain, address = f"{account}.test", f"gone@{account}.test"
    entries, entry = "suppression/addresses", f"suppression/addresses/{quote(address)}"
    raw = "U3ViamVjdDogSGkNCg0KSGkuDQo="
    forms: dict[str, dict[str, str]] = {
        "SendEmail": {"Source": f"app@{domain}", "Destination.ToAddresses.member.1": "a@far.test",
                      "Message.Subject.Data": "Hi", "Message.Body.Text.Data": "Hi."},
        "SendRawEmail": {"Source": f"app@{domain}", "Destinations.member.1": "a@far.test",
                         "RawMessage.Data": raw},
        "GetIdentityVerificationAttributes": {"Identities.member.1": domain},
        "GetSendQuota": {}, "GetAccountSendingEnabled": {}, "GetSendStatistics": {},
        "ListIdentities": {}, "ListVerifiedEmailAddresses": {}}
    mail = {"Destination": {"ToAddresses": ["a@far.test"]}, "Content": {"Raw": {"Data": raw}}}
    suppressed = {"EmailAddress": address, "Reason": "COMPLAINT"}
    second: list[tuple[str, str, str, object]] = [
        ("SendEmail", "POST", "outbound-emails", mail | {"FromEmailAddress": f"app@{domain}"}),
        ("SendBulkEmail", "POST", "outbound-bulk-emails", {
            "FromEmailAddress": f"app@{domain}",
            "DefaultContent": {"Template": {"TemplateContent": {"Text": "Hi."}}},
            "BulkEmailEntries": [{"Destination": mail["Destination"]}]}),
        ("GetAccount", "GET", "account", None),
        ("ListSuppressedDestinations", "GET", entries, None),
        ("ListSuppressedDestinations", "GET", f"{entries}?TenantName={account}", None),
        ("GetSuppressedDestination", "GET", entry, None),
        ("GetSuppressedDestination", "GET", f"{entry}?TenantName={account}", None),
        ("DeleteSuppressedDestination", "DELETE", entry, None),
        ("DeleteSuppressedDestination", "DELETE", f"{entry}?TenantName={account}", None),
        ("ListEmailIdentities", "GET", "identities", None),
        ("ListEmailIdentities", "POST", "list-identities",
         {"Filter": {"IDENTITY_NAME_CONTAINS": account}}),
        ("GetEmailIdentity", "GET", f"identities/{domain}", None),
        ("DeleteEmailIdentity", "DELETE", f"identities/{domain}", None),
        ("PutSuppressedDestination", "PUT", entries, suppressed | {"TenantName": account}),
        ("PutSuppressedDestination", "PUT", entries, suppressed),
        ("CreateEmailIdentity", "POST", "identities", {"EmailIdentity": domain})]
    return [*((name, "POST", "/", urlencode({"Action": name} | form))
              for name, form in forms.items()),
            *((f"v2{name}", method, f"/v2/email/{path}", json.dumps(body) if body else "")
              for name, method, path, body in second)]


def call(app: Application, method: str, target: str, body: str) -> Answer:
    """Signed by Signature Version 4. A query has one parameter at most, so it needs no order."""
    time = datetime.datetime.now(datetime.UTC).strftime("%Y%m%dT%H%M%SZ")
    scope, (path, _, query) = f"{time[:8]}/eu-west-1/ses/aws4_request", target.partition("?")
    canonical = "\n".join([method, quote(path), query, f"host:{app.node.api}", f"x-amz-date:{time}",
                           "", "host;x-amz-date", hashlib.sha256(body.encode()).hexdigest()])
    text = f"AWS4-HMAC-SHA256\n{time}\n{scope}\n{hashlib.sha256(canonical.encode()).hexdigest()}"
    key = f"AWS4{app.secret}".encode()
    for part in (*scope.split("/"), text):
        key = hmac.digest(key, part.encode(), hashlib.sha256)
    return request(app.node.api, target, body.encode() or None, {
        "Content-Type": "application/x-www-form-urlencoded" if path == "/" else "application/json",
        "X-Amz-Date": time,
        "Authorization": f"AWS4-HMAC-SHA256 Credential={app.id}/{scope}, "
                         f"SignedHeaders=host;x-amz-date, Signature={key.hex()}"}, method)


def comparable(answer: Answer, account: str) -> tuple[int, str]:
    """Without the account's name, the request's id, the selector of a new key, and times."""
    text = re.sub(r'<RequestId>\w+|"Tokens":\[[^]]*|"LastUpdateTime":[\d.]+', "", answer.text)
    return answer.status, text.replace(account, "X")
