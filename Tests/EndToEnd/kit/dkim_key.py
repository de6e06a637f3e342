"""A DKIM key, with a signer and a verifier that are not ours."""

import base64

import dkim
from cryptography.hazmat.primitives.asymmetric import rsa
from cryptography.hazmat.primitives.serialization import (
    Encoding, NoEncryption, PrivateFormat, PublicFormat)


class Key:
    """A DKIM key of the domain client.test."""

    NAME = "s._domainkey.client.test"

    def __init__(self) -> None:
        key = rsa.generate_private_key(65_537, 2_048)
        self.pem = key.private_bytes(Encoding.PEM, PrivateFormat.TraditionalOpenSSL, NoEncryption())
        public = key.public_key().public_bytes(Encoding.DER, PublicFormat.SubjectPublicKeyInfo)
        self.record = f"v=DKIM1; k=rsa; p={base64.b64encode(public).decode()}"

    def sign(self, content: bytes, form: bytes) -> bytes:
        return dkim.sign(content, b"s", b"client.test", self.pem,
                         canonicalize=(form, form)) + content

    def verifies(self, content: bytes) -> bool:
        try:
            return bool(dkim.verify(content, dnsfunc=lambda *_, **__: self.record.encode()))
        except dkim.DKIMException:
            return False
