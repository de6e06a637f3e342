"""Certificates with several names or a key usage, and their files."""

import ssl
import tempfile
from collections.abc import Sequence
from pathlib import Path

from cryptography import x509
from cryptography.hazmat.primitives import hashes
from cryptography.hazmat.primitives.serialization import Encoding
from cryptography.x509.oid import ExtendedKeyUsageOID

from kit.certificates import Certificate
from kit.smtp_client import tls_context

FOR_CLIENTS = ExtendedKeyUsageOID.CLIENT_AUTH
FOR_SERVERS = ExtendedKeyUsageOID.SERVER_AUTH


class Credential(Certificate):
    def __init__(self, common_name: str, issuer: Certificate | None, names: Sequence[str] = (), *,
                 usage: x509.ObjectIdentifier | None = FOR_CLIENTS, is_expired: bool = False,
                 sends_chain: bool = True) -> None:
        super().__init__(common_name, issuer, is_expired=is_expired, has_san=False)
        builder = x509.CertificateBuilder(
            self.signed.issuer, self.subject, self.key.public_key(), self.signed.serial_number)
        builder = builder.not_valid_before(self.valid_from).not_valid_after(self.valid_until)
        if names:
            alternatives = x509.SubjectAlternativeName([x509.DNSName(name) for name in names])
            builder = builder.add_extension(alternatives, critical=False)
        if usage:
            builder = builder.add_extension(x509.ExtendedKeyUsage([usage]), critical=False)
        self.signed = builder.sign((issuer or self).key, hashes.SHA256())
        self.chain = self.signed.public_bytes(Encoding.PEM)
        if issuer and sends_chain:
            self.chain += issuer.chain

    def write(self, certificate: Path, key: Path) -> None:
        certificate.write_bytes(self.chain)
        key.touch(0o600)
        key.write_bytes(self.pem().removesuffix(self.chain))

    def client_context(self, version: ssl.TLSVersion = ssl.TLSVersion.TLSv1_3) -> ssl.SSLContext:
        context = tls_context(version)
        with tempfile.NamedTemporaryFile(buffering=0) as file:
            file.write(self.pem())
            context.load_cert_chain(file.name)
        return context
