"""Certificates, valid and faulty, and their TLSA records."""

import datetime
import hashlib
import ipaddress
import ssl
import tempfile

from cryptography import x509
from cryptography.hazmat.primitives import hashes
from cryptography.hazmat.primitives.asymmetric import ec
from cryptography.hazmat.primitives.serialization import (
    Encoding, NoEncryption, PrivateFormat, PublicFormat)


class Certificate:
    """A new key and its certificate. Without an issuer it is self-signed."""

    def __init__(self, name: str, issuer: "Certificate | None" = None, *, is_ca: bool = False,
                 is_expired: bool = False, has_san: bool = True, sends_chain: bool = True,
                 age_days: int = 9) -> None:
        self.key = ec.generate_private_key(ec.SECP256R1())
        self.subject: x509.Name = x509.Name([x509.NameAttribute(x509.NameOID.COMMON_NAME, name)])
        now = datetime.datetime.now(datetime.UTC)
        builder = x509.CertificateBuilder(
            issuer_name=(issuer or self).subject, subject_name=self.subject,
            public_key=self.key.public_key(), serial_number=x509.random_serial_number())
        self.valid_from = now - datetime.timedelta(days=age_days)
        self.valid_until = now + datetime.timedelta(days=-2 if is_expired else 9)
        builder = builder.not_valid_before(self.valid_from).not_valid_after(self.valid_until)
        builder = builder.add_extension(x509.BasicConstraints(is_ca, None), critical=True)
        if has_san and not is_ca:
            is_address = name.replace(".", "").isdigit()
            names = x509.SubjectAlternativeName([
                x509.IPAddress(ipaddress.ip_address(name)) if is_address else x509.DNSName(name)])
            builder = builder.add_extension(names, critical=False)
        self.signed = builder.sign((issuer or self).key, hashes.SHA256())
        self.chain: bytes = self.signed.public_bytes(Encoding.PEM)
        if issuer and sends_chain:
            self.chain += issuer.chain

    def tlsa(self, parameters: str = "3 1 1") -> str:
        """The record's data for this usage, selector and matching type (RFC 6698 §2.1)."""
        _, selector, matching = parameters.split()
        data = self.key.public_key().public_bytes(Encoding.DER, PublicFormat.SubjectPublicKeyInfo)
        if selector == "0":
            data = self.signed.public_bytes(Encoding.DER)
        if matching != "0":
            data = hashlib.new("sha512" if matching == "2" else "sha256", data).digest()
        return f"{parameters} {data.hex()}"

    def pem(self) -> bytes:
        key = self.key.private_bytes(Encoding.PEM, PrivateFormat.PKCS8, NoEncryption())
        return key + self.chain

    def server_context(self) -> ssl.SSLContext:
        context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
        with tempfile.NamedTemporaryFile(buffering=0) as file:
            file.write(self.pem())
            context.load_cert_chain(file.name)
        return context


# The relay trusts only this authority.
PUBLIC_CA = Certificate("Public CA", is_ca=True)
PRIVATE_CA = Certificate("Private CA", is_ca=True)
# No mail host presents this certificate, so its TLSA records never match.
UNRELATED = Certificate("unrelated.test")
