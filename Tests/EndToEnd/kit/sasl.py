"""The client's side of the SASL mechanisms. Each function returns the final reply."""

import base64
import hashlib
import hmac
import secrets
from collections.abc import Callable

from kit.smtp_client import Client, Reply, encoded
from kit.system import Failure

Mechanism = Callable[[Client, str, str], Reply]


def plain(client: Client, user: str, password: str) -> Reply:
    return client.say("AUTH PLAIN " + encoded(f"\0{user}\0{password}"))


def plain_in_two_steps(client: Client, user: str, password: str) -> Reply:
    client.say("AUTH PLAIN").must_be(334)
    return client.say(encoded(f"\0{user}\0{password}"))


def login(client: Client, user: str, password: str) -> Reply:
    client.say("AUTH LOGIN").must_be(334)
    client.say(encoded(user)).must_be(334)
    return client.say(encoded(password))


def cram_md5(client: Client, user: str, password: str) -> Reply:
    challenge = client.say("AUTH CRAM-MD5").challenge
    digest = hmac.digest(password.encode(), challenge.encode(), "md5")
    return client.say(encoded(f"{user} {digest.hex()}"))


def xoauth2(client: Client, user: str, token: str) -> Reply:
    reply = client.say("AUTH XOAUTH2 " + encoded(f"user={user}\1auth=Bearer {token}\1\1"))
    return client.say("") if reply.code == 334 else reply


def oauthbearer(client: Client, user: str, token: str) -> Reply:
    reply = client.say("AUTH OAUTHBEARER " + encoded(f"n,a={user},\1auth=Bearer {token}\1\1"))
    # A challenge describes the error, and the client must confirm it (RFC 7628 §3.2.3).
    return client.say(encoded("\1")) if reply.code == 334 else reply


def scram(client: Client, user: str, password: str) -> Reply:
    return Scram(client, user).complete(password)


class Scram:
    """One exchange of SCRAM-SHA-256 (RFC 5802, RFC 7677). Creating it sends the first message.

    A case may change `header` and `nonce` before it completes the exchange.
    """

    def __init__(self, client: Client, user: str, header: str = "n,,",
                 has_initial_response: bool = True) -> None:
        self.client = client
        self.header = header
        self.own_nonce = secrets.token_hex(12)
        self.first = f"n={user.replace('=', '=3D').replace(',', '=2C')},r={self.own_nonce}"
        if has_initial_response:
            self.reply = client.say("AUTH SCRAM-SHA-256 " + encoded(header + self.first))
        else:
            client.say("AUTH SCRAM-SHA-256").must_be(334)
            self.reply = client.say(encoded(header + self.first))
        self.nonce = self.attribute("r") if self.reply.code == 334 else ""

    def attribute(self, name: str) -> str:
        """A value from the server's first message."""
        return dict(part.split("=", 1) for part in self.reply.challenge.split(","))[name]

    def prove(self, password: str) -> Reply:
        """Sends the proof. If the server answers with its signature, verifies that."""
        if not self.attribute("r").startswith(self.own_nonce):
            raise Failure("the server's nonce does not begin with the client's")
        salt, rounds = base64.b64decode(self.attribute("s")), int(self.attribute("i"))
        salted = hashlib.pbkdf2_hmac("sha256", password.encode(), salt, rounds)
        final = f"c={encoded(self.header)},r={self.nonce}"
        signed = f"{self.first},{self.reply.challenge},{final}".encode()
        key = hmac.digest(salted, b"Client Key", "sha256")
        mask = hmac.digest(hashlib.sha256(key).digest(), signed, "sha256")
        proof = bytes(left ^ right for left, right in zip(key, mask, strict=True))
        reply = self.client.say(encoded(f"{final},p={encoded(proof)}"))
        signature = hmac.digest(hmac.digest(salted, b"Server Key", "sha256"), signed, "sha256")
        if reply.code == 235 or reply.code == 334 and reply.challenge != f"v={encoded(signature)}":
            raise Failure(f"the server's signature is missing or wrong: {reply}")
        return reply

    def complete(self, password: str) -> Reply:
        reply = self.prove(password) if self.reply.code == 334 else self.reply
        return self.client.say("") if reply.code == 334 else reply
