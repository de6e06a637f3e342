"""Real frameworks, with their ordinary settings."""

import os

from kit.system import LOOPBACK, need, run
from operators.dev.dev_rig import DevRig
from tenants.ses.ses_rig import ISOLATION, TOOLS
from tenants.ses.test_clients import CLIENTS

DJANGO = """
import sys
from django.conf import settings
from django.core.mail import send_mail
port, user, to = sys.argv[1:]
settings.configure(EMAIL_PORT=int(port), EMAIL_HOST_USER=user, EMAIL_HOST_PASSWORD=user)
send_mail("Grüße", "Hello.", None, [to], html_message="<p>Hello.</p>")
"""
PHP = 'exit(mail($argv[1], "=?UTF-8?Q?Gr=C3=BC=C3=9Fe?=", "Hello.") ? 0 : 1);'


def sends(rig: DevRig, *command: object) -> None:
    """The word TO stands for a new recipient."""
    to = rig.recipient()
    variables = ISOLATION | {
        "AWS_ACCESS_KEY_ID": "any", "AWS_SECRET_ACCESS_KEY": "any", "ENDPOINT": rig.relay.url,
        "AWS_DEFAULT_REGION": "eu-west-1", "PATH": f"{TOOLS}:{os.defpath}", "LANG": "C.UTF-8"}
    run(rig.folder, "env", "-i", *(f"{name}={text}" for name, text in variables.items()),
        *(to if word == "TO" else str(word) for word in command))
    rig.equal(f"the subject from {command}", rig.caught(to)["subject"], "Grüße")


def test_django(rig: DevRig) -> None:
    node = rig.dev()
    for user in ("", "apikey"):
        sends(rig, "python3", "-c", DJANGO, node.port, user, "TO")
    (rig.folder / "a.pdf").write_text("%PDF")
    for backend in ("django-ses", "anymail"):
        sends(rig, "python3", CLIENTS / "django_mail.py", backend, "app@shop.test", "TO",
              "blind@far.test", "a.pdf")


def test_php(rig: DevRig) -> None:
    need({"php": "php-cli"})
    node = rig.dev("--data", str(rig.relay.data))
    sendmail = f"env POSTHOUSE_DATA={node.data} {rig.program} sendmail -t -i"
    sends(rig, "php", "-d", f'sendmail_path="{sendmail}"', "-r", PHP, "TO")
    for login in ("", "null:null@"):
        sends(rig, "php", CLIENTS / "symfony_mail.php", f"smtp://{login}{LOOPBACK}:{node.port}",
              "app@shop.test", "TO", "blind@far.test", "")
