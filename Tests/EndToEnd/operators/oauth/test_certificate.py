"""The application proves its identity with a certificate, in the form that Microsoft documents."""

import base64
import json
import time
from pathlib import Path

from cryptography import x509
from cryptography.exceptions import InvalidSignature
from cryptography.hazmat.primitives import hashes
from cryptography.hazmat.primitives.asymmetric import padding

from kit.certificates import Certificate
from kit.system import run
from operators.oauth.provider import CLIENT, USER, Answer, refusal
from operators.oauth.test_oauth import OAuthRig
from operators.seal.search import search

ASSERTION_TYPE = "urn:ietf:params:oauth:client-assertion-type:jwt-bearer"


def decoded(text: str) -> bytes:
    return base64.urlsafe_b64decode(text + "==")


def make_certificate(rig: OAuthRig, name: str) -> tuple[str, str]:
    certificate, key = (str(rig.folder / f"{name}.{ending}") for ending in ("crt", "key"))
    request = f"req -x509 -newkey rsa:2048 -noenc -subj /CN=relay -keyout {key} -out {certificate}"
    run(rig.folder, "openssl", *request.split())
    return certificate, key


def register(rig: OAuthRig, path: str) -> str:
    """Lets the provider accept only assertions of this certificate. Returns the token URL."""
    certificate = x509.load_pem_x509_certificate(Path(path).read_bytes())
    thumbprint = base64.urlsafe_b64encode(certificate.fingerprint(hashes.SHA256())).decode()
    url, used = f"https://login.test:{rig.provider.port}/tenant/token", set()

    def judge(form: dict[str, str]) -> Answer | None:
        header, claims, signature = (assertion := form["client_assertion"]).split(".")
        try:
            scheme = padding.PSS(padding.MGF1(hashes.SHA256()), salt_length=32)
            certificate.public_key().verify(
                decoded(signature), f"{header}.{claims}".encode(), scheme, hashes.SHA256()
            )
        except InvalidSignature:
            return refusal(401, "invalid_client", f"AADSTS700027: Not registered: {assertion}")
        expected = {"alg": "PS256", "typ": "JWT", "x5t#S256": thumbprint.rstrip("=")}
        rig.equal("the header", json.loads(decoded(header)), expected)
        found = json.loads(decoded(claims))
        rig.equal("the names", [found["aud"], found["iss"], found["sub"]], [url, CLIENT, CLIENT])
        is_timely = found["nbf"] <= time.time() < found["exp"] <= found["nbf"] + 600
        rig.check("the times and a new id", is_timely and found["jti"] not in used, found)
        used.add(found["jti"])
        fields = [
            form.get(name) for name in ("client_id", "client_assertion_type", "client_secret")
        ]
        rig.equal("the form", fields, [CLIENT, ASSERTION_TYPE, None])
        return None

    rig.provider.judge_client = judge
    return url


def test_setup_and_renewal(rig: OAuthRig) -> None:
    node = rig.relay
    del node.settings["route"]
    rig.start()
    (certificate, key), stranger = make_certificate(rig, "own"), make_certificate(rig, "other")
    words = (
        f"setup shop.test --yes --provider microsoft365 --user {USER} --client-id {CLIENT} "
        f"--via smtp://smart.test:{rig.smart_host.port} --tenant {register(rig, certificate)}"
    ).split()
    not_rsa = rig.file(Certificate("relay").pem().decode())
    for options, reason in (
        ([stranger[0], "--client-key", stranger[1]], "AADSTS700027"),
        ([certificate, "--client-key", stranger[1]], "does not belong to the certificate"),
        ([not_rsa], "not an RSA key"),
    ):
        ended = rig.offline(*words, "--client-certificate", *options)
        rig.ends(ended, 65, reason, "nothing changed")
    sent = rig.provider.requests[0]["client_assertion"]
    rig.check("no assertion in a message", sent[:40] not in "".join(rig.shown))
    ended = rig.offline(*words, "--client-certificate", certificate, "--client-key", key)
    rig.ends(ended, 0, f"relays mail from {USER}")
    rig.sends()

    register(rig, stranger[0])
    rig.revoke()
    node.send(to := rig.recipient())
    rig.says(node, "AADSTS700027")
    rig.check("the remedy", "upload oauth_certificate" in rig.shown[-1], rig.shown[-1])
    for old, new in zip((certificate, key), stranger, strict=True):
        Path(old).write_bytes(Path(new).read_bytes())
    node.command("config", "refresh", certificate, key, "--yes")
    rig.arrived(to)

    node.command("backup", "save", str(backup := rig.folder / "backup"))
    secret = {"key": Path(key).read_bytes().splitlines()[5]}
    for content in backup.read_bytes(), node.command("config", "show").encode():
        rig.check("no readable key", not search(content, secret))
