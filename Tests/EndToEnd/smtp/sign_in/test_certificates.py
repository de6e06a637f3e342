"""Sign-in with client certificates."""

import itertools
import ssl

from kit import sasl
from kit.certificates import PRIVATE_CA, PUBLIC_CA, Certificate
from kit.smtp_client import Client, tls_context
from smtp.sign_in.credentials import FOR_SERVERS, Credential
from smtp.sign_in.sign_in_rig import OWN_DOMAIN, SignInRig, check

PASSWORD = "correct horse"
NAME = "web.apps.test"
VERSIONS = ssl.TLSVersion.TLSv1_2, ssl.TLSVersion.TLSv1_3
INTERMEDIATE = Certificate("Intermediate CA", PRIVATE_CA, is_ca=True)
VALID = Credential("unused.apps.test", PRIVATE_CA, [NAME])
EXPIRED = Credential(NAME, PRIVATE_CA, [NAME], is_expired=True)
# Each of these signs in as NAME.
GOOD = {
    "a DNS name": VALID,
    "a common name": Credential(NAME, PRIVATE_CA),
    "the second of three names": Credential("x", PRIVATE_CA, ["a.test", NAME, "b.apps.test"]),
    "an intermediate authority": Credential("x", INTERMEDIATE, [NAME]),
    "no stated usage": Credential("x", PRIVATE_CA, [NAME], usage=None, sends_chain=False),
}
BAD = {
    "no certificate": None,
    "an authority that the system trusts": Credential(NAME, PUBLIC_CA, [NAME]),
    "an authority of the same name": Credential(
        NAME, Certificate("Private CA", is_ca=True), [NAME]),
    "an issuer that is no authority": Credential(NAME, VALID, [NAME]),
    "a missing intermediate": Credential(NAME, INTERMEDIATE, [NAME], sends_chain=False),
    "self-signed": Credential(NAME, None, [NAME]),
    "expired": EXPIRED,
    "only for servers": Credential(NAME, PRIVATE_CA, [NAME], usage=FOR_SERVERS),
    "another DNS name": Credential(NAME, PRIVATE_CA, ["web.other.test"]),
    "another common name": Credential("web.other.test", PRIVATE_CA),
    "names that only resemble": Credential("x", PRIVATE_CA, ["webapps.test", f"{NAME}.other.test"]),
}


def trust(rig: SignInRig, authority: Certificate = PRIVATE_CA) -> None:
    (rig.folder / "clients.pem").write_bytes(authority.chain)
    rig.settings.update(client_ca=str(rig.folder / "clients.pem"), client_names=["*.apps.test"])


def _check_rights(rig: SignInRig, client: Client, user: str | None) -> None:
    if user:
        rig.check_relays(client, user)
    else:
        rig.check_stranger(client)
        check(rig.log_line(rig.send(client, OWN_DOMAIN)).get("user"), None)


def _try_all(rig: SignInRig, credentials: dict[str, Credential | None], user: str | None) -> None:
    trust(rig)
    ports = {"STARTTLS": rig.port, "implicit TLS": rig.add_listener(tls="implicit")}
    rig.start()
    for name, kind, version in itertools.product(credentials, ports, VERSIONS):
        credential = credentials[name]
        context = credential.client_context(version) if credential else tls_context(version)
        with rig.case(f"{name}, {kind}, {version.name}"):
            first = rig.connect(ports[kind], context=context)
            _check_rights(rig, first, user)
            resumed = rig.connect(ports[kind], context=context, session=first.tls.session)
            _check_rights(rig, resumed, user)
            check(("resumed", resumed.tls.session_reused), ("resumed", True))


def test_certificates_valid(rig: SignInRig) -> None:
    _try_all(rig, dict(GOOD), NAME)


def test_certificates_invalid(rig: SignInRig) -> None:
    _try_all(rig, BAD, None)


def test_certificates_passwords(rig: SignInRig) -> None:
    trust(rig)
    rig.add_user("alice", PASSWORD)
    rig.settings["max_messages_per_user_per_hour"] = 3
    submission = rig.add_listener(mode="submission")
    rig.start()
    for name, credential in ("valid", VALID), ("expired", EXPIRED):
        with rig.case(f"AUTH works after a certificate that is {name}"):
            client = rig.connect(context=credential.client_context())
            check("PLAIN" in client.mechanisms, True)
            sasl.plain(client, "alice", "wrong").must_be(535)
            _check_rights(rig, client, NAME if credential is VALID else None)
            sasl.plain(client, "alice", PASSWORD).must_be(235)
            rig.check_relays(client, "alice")
    with rig.case("a certificate suffices for submission, up to the limit for a user"):
        rig.connect(submission).offer(rig.new_recipient()).must_be(530)
        credential = Credential("busy.apps.test", PRIVATE_CA)
        client = rig.connect(submission, context=credential.client_context())
        for _ in range(3):
            client.hello()
            rig.check_relays(client, "busy.apps.test")
        client.offer(rig.new_recipient()).must_be(450)


def test_certificates_withdrawn(rig: SignInRig) -> None:
    trust(rig)
    rig.start()
    for version in VERSIONS:
        context = VALID.client_context(version)
        for name in "client_names", "another authority", "no authority":
            with rig.case(f"a reload with {name} withdraws a {version.name} session"):
                trust(rig)
                rig.relay.reload()
                first = rig.connect(context=context)
                rig.check_relays(first, NAME)
                if name == "client_names":
                    rig.settings["client_names"] = ["other.apps.test"]
                elif name == "another authority":
                    trust(rig, PUBLIC_CA)
                else:
                    del rig.settings["client_ca"], rig.settings["client_names"]
                rig.relay.reload()
                rig.check_stranger(rig.connect(context=context, session=first.tls.session))
                rig.check_stranger(rig.connect(context=context))
    with rig.case("without client_names, any name of the authority signs in"):
        trust(rig)
        rig.settings["client_names"] = []
        rig.relay.reload()
        credential = Credential("x", PRIVATE_CA, ["first.test", NAME])
        rig.check_relays(rig.connect(context=credential.client_context()), "first.test")
        rig.check_stranger(rig.connect(context=Credential(NAME, PUBLIC_CA).client_context()))
