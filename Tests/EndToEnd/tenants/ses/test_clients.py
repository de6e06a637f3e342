"""Real clients, unchanged. Each sends an attachment and a blind copy."""

import base64
import contextlib
import json
import os
from collections.abc import Iterator
from email.message import EmailMessage
from pathlib import Path

from kit.certificates import PRIVATE_CA, Certificate
from kit.http_client import request
from kit.system import need, run, write_secret
from tenants.ses.ses_rig import APP, EVERY_BYTE, ISOLATION, TOOLS, SESRig, files, simple

CLIENTS = Path(__file__).parent / "clients"
FILE = "Rechnung März.pdf"


def launch(rig: SESRig, *command: object, **more: str) -> str:
    """With nothing in its environment but the node's address and a key with the role send."""
    variables = ISOLATION | more | {
        "AWS_ACCESS_KEY_ID": rig.sender["id"], "AWS_SECRET_ACCESS_KEY": rig.sender["secret"],
        "AWS_DEFAULT_REGION": "eu-west-1", "ENDPOINT": f"http://{rig.relay.api}",
        "PATH": f"{TOOLS}:{os.defpath}", "HOME": str(rig.folder), "LANG": "C.UTF-8"}
    return run(rig.folder, "env", "-i", *(f"{name}={text}" for name, text in variables.items()),
               *map(str, command))


@contextlib.contextmanager
def sends(rig: SESRig, client: str, has_file: bool = True) -> Iterator[tuple[str, str]]:
    """Gives a recipient and a blind one, and checks their mail."""
    (rig.folder / FILE).write_bytes(EVERY_BYTE)
    to, blind = rig.recipient(), f"blind-{rig.recipient()}"
    with rig.case(client):
        yield to, blind
        message = rig.message(to)
        rig.equal("the subject", message["Subject"], "Grüße")
        rig.equal("the attachments", files(message), {FILE: EVERY_BYTE} if has_file else {})
        rig.check("no blind copy's address", blind.encode() not in rig.arrived(blind).content)


def test_applications(rig: SESRig) -> None:
    rig.open_shop()
    for backend in ("django-ses", "django-ses-v2", "anymail"):
        with sends(rig, backend) as (to, blind):
            launch(rig, "python3", CLIENTS / "django_mail.py", backend, APP, to, blind, FILE)
    url = f"http://{rig.relay.api}"
    with sends(rig, "aws ses") as (to, blind):
        message = EmailMessage()
        message["From"], message["To"], message["Bcc"], message["Subject"] = APP, to, blind, "Grüße"
        message.add_attachment(EVERY_BYTE, "application", "pdf", filename=FILE)
        (rig.folder / "raw.json").write_text(json.dumps({"Data": message.as_string()}))
        launch(rig, "aws", "ses", "send-raw-email", "--raw-message", "file://raw.json",
               AWS_ENDPOINT_URL_SES=url)
    with sends(rig, "aws sesv2") as (to, blind):
        message.replace_header("To", to)
        message.replace_header("Bcc", blind)
        (rig.folder / "raw.json").write_text(json.dumps({"Raw": {"Data": message.as_string()}}))
        launch(rig, "aws", "sesv2", "send-email", "--content", "file://raw.json",
               AWS_ENDPOINT_URL_SESV2=url)
    with sends(rig, "boto3") as (to, blind):
        members = simple(to, "Grüße")
        members["Destination"]["BccAddresses"] = [blind]
        members["Content"]["Simple"]["Attachments"] = [{"FileName": FILE, "RawContent": EVERY_BYTE}]
        rig.client("sesv2").send_email(**members)


def test_symfony(rig: SESRig) -> None:
    need({"php": "php-cli",
          "/usr/share/php/Symfony/Component/HttpClient": "php-symfony-http-client",
          "/usr/share/php/Symfony/Component/Mailer/Bridge/Amazon": "php-symfony-amazon-mailer"})
    pem = write_secret(rig.folder / "api.pem", Certificate("localhost", PRIVATE_CA).pem())
    rig.relay.settings["api"] |= {"certificate": pem, "key": pem}
    (rig.folder / "ca.pem").write_bytes(PRIVATE_CA.chain)
    rig.open_shop()
    place = f"{rig.sender['id']}:{rig.sender['secret']}@localhost:{rig.relay.api.split(':')[1]}"
    # Without an attachment, ses+api sends the simple form.
    for scheme, file in (("ses+https", FILE), ("ses+api", FILE), ("ses+api", "")):
        with sends(rig, f"{scheme} {file}", bool(file)) as (to, blind):
            launch(rig, "php", "-d", "openssl.cafile=ca.pem", "-d", "curl.cainfo=ca.pem",
                   "-d", "display_errors=stderr", CLIENTS / "symfony_mail.php",
                   f"{scheme}://{place}?region=eu-west-1", APP, to, blind, file)


def test_generated(rig: SESRig) -> None:
    rig.open_shop()
    (rig.folder / "openapi.json").write_text(request(rig.relay.api, "/v1/openapi.json").text)
    launch(rig, "openapi-python-client", "generate", "--path", "openapi.json", "--meta", "none",
           "--output-path", "posthouse_client")
    with sends(rig, "a generated client") as (to, blind):
        queue_id = launch(rig, "python3", CLIENTS / "generated_mail.py", APP, to, blind, FILE,
                          base64.b64encode(EVERY_BYTE).decode(), TOKEN=rig.sender["token"],
                          PYTHONPATH=str(rig.folder))
        rig.equal("the id", queue_id, rig.relay.wait_for_event(event="accepted")["id"])
