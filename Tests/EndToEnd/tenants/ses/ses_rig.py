"""A rig with the applications' port, the account `shop`, its verified domain, and boto3."""

import email
import email.policy
import os
from collections.abc import Callable
from email.message import EmailMessage
from typing import Any

import boto3
import botocore.config
import dkim
from botocore.auth import SigV4Auth
from botocore.awsrequest import AWSRequest
from botocore.credentials import Credentials
from botocore.exceptions import ClientError

from kit.node import Node, Table
from kit.rig import Rig
from kit.system import PATIENCE_SECONDS, ROOT, Failure

TOOLS = ROOT / ".build/ses/bin"
SHOP = "shop-of-tests.org"
APP = f"app@{SHOP}"
EVERY_BYTE = bytes(range(256)) * 20
# No client may find a profile, a proxy or an instance's credentials.
ISOLATION = {"AWS_EC2_METADATA_DISABLED": "true", "AWS_CONFIG_FILE": os.devnull,
             "AWS_SHARED_CREDENTIALS_FILE": os.devnull, "BOTO_CONFIG": os.devnull}


def simple(to: str, subject: str = "Hello", **more: Any) -> Table:
    """The arguments of version 2's SendEmail."""
    content = {"Subject": {"Data": subject}, "Body": {"Text": {"Data": "Hello."}}}
    return {"FromEmailAddress": APP, "Destination": {"ToAddresses": [to]},
            "Content": {"Simple": content}} | more


def signed(key: Table, address: str, method: str, path: str, body: bytes = b"",
           service: str = "ses") -> dict[str, str]:
    """The header fields of a request, as botocore signs it."""
    kind = "application/x-www-form-urlencoded" if path == "/" else "application/json"
    request = AWSRequest(method, f"http://{address}{path}", {"Content-Type": kind}, body)
    SigV4Auth(Credentials(key["id"], key["secret"]), service, "eu-west-1").add_auth(request)
    return dict(request.headers)


class SESRig(Rig):
    needs_own_network = True

    # Of the account `shop`.
    sender: Table
    manager: Table

    def __init__(self, *arguments: Any) -> None:
        for variable in list(os.environ):
            if variable.startswith("AWS_") or variable.lower().endswith("_proxy"):
                del os.environ[variable]
        os.environ.update(ISOLATION)
        super().__init__(*arguments)

    def configure(self, relay: Node) -> None:
        relay.add_api()

    def open_shop(self) -> None:
        self.start()
        self.session = boto3.session.Session()
        self.manager = self.account("shop")
        self.sender = self.relay.ask("key create app --role send --account shop")
        self.publish(self.relay.ask(f"domain add {SHOP} --account shop --verified"))

    def account(self, name: str) -> Table:
        """Its key, with the role manage."""
        self.relay.ask(f"account create {name}")
        return self.relay.ask(f"key create {name} --role manage --account {name}")

    def publish(self, domain: Table) -> None:
        for record in domain["records"]:
            self.dns.put(record["name"].rstrip("."), record["type"], record["value"])

    def client(self, service: str, key: Table | None = None, attempts: int = 1) -> Any:
        key = key or self.sender
        config = botocore.config.Config(
            retries={"mode": "standard", "total_max_attempts": attempts},
            read_timeout=PATIENCE_SECONDS, parameter_validation=False)
        return self.session.client(
            service, endpoint_url=f"http://{self.relay.api}", region_name="eu-central-1",
            aws_access_key_id=key["id"], aws_secret_access_key=key["secret"], config=config)

    def fails(self, expected: str, words: str, call: Callable[..., object], **members: Any) -> None:
        """`expected` is the status and the code, as the SDK reads them."""
        try:
            found = f"success: {call(**members)}"
        except ClientError as error:
            status, fault = error.response["ResponseMetadata"], error.response["Error"]
            found = f"{status['HTTPStatusCode']} {fault['Code']}: {fault['Message']}"
        self.check(f"{expected} with {words!r}",
                   found.startswith(f"{expected}:") and words in found, found)

    def message(self, recipient: str) -> EmailMessage:
        """The mail that has arrived. Its signature must verify against the name server."""
        def look_up(name: bytes, **_: object) -> bytes | None:
            records = self.dns.records.get(name.decode().rstrip("."), {}).get("TXT")
            return b"".join(records[0].strings) if records else None

        content = self.arrived(recipient).content
        message = email.message_from_bytes(content, policy=email.policy.default)
        if not isinstance(message, EmailMessage):
            raise Failure("the policy makes an EmailMessage")
        self.check("a valid signature of the shop", dkim.verify(content, dnsfunc=look_up)
                   and f"d={SHOP};" in message["DKIM-Signature"], message["DKIM-Signature"])
        return message


def files(message: EmailMessage) -> dict[str | None, object]:
    return {part.get_filename(): part.get_payload(decode=True)
            for part in message.walk() if part.get_filename()}
