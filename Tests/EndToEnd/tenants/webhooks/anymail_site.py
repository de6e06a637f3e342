"""A Django site with unchanged django-anymail. It needs the Python of .build/ses.

    anymail_site.py serve ADDRESS PORT USER:PASSWORD    prints each tracking event as JSON
    anymail_site.py send FILE ENDPOINT...               sends a JSON list of messages by SES's API
"""

import contextlib
import itertools
import json
import sys
import time
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path
from typing import Any
from wsgiref.simple_server import make_server

import django
from anymail.exceptions import AnymailError
from anymail.message import AnymailMessage
from anymail.signals import tracking
from botocore.exceptions import BotoCoreError
from django.conf import settings
from django.core.mail import get_connection
from django.core.wsgi import get_wsgi_application

WORKERS = 4
ATTEMPTS = 600


def show(event: object, esp_name: str, **_: object) -> None:
    print(json.dumps(vars(event) | {"esp": esp_name}, default=str), flush=True)


def serve(address: str, port: str, secret: str) -> None:
    settings.configure(ROOT_URLCONF="anymail.urls", ALLOWED_HOSTS=[address], SECRET_KEY="tests",
                       ANYMAIL={"WEBHOOK_SECRET": secret})
    tracking.connect(show)
    with make_server(address, int(port), get_wsgi_application()) as server:
        print("listening", flush=True)
        server.serve_forever()


def send_each(messages: list[dict[str, Any]], endpoints: tuple[str, ...]) -> None:
    """Takes the nodes in turn, as a load balancer would."""
    connections = itertools.cycle([
        get_connection("anymail.backends.amazon_ses.EmailBackend", client_params={
            "endpoint_url": url, "config": {"retries": {"total_max_attempts": 1}}})
        for url in endpoints])
    for members in messages:
        for left in reversed(range(ATTEMPTS)):
            (connection := next(connections)).open()
            with contextlib.suppress(*((AnymailError, BotoCoreError) if left else ())):
                AnymailMessage(connection=connection, **members).send()
                break
            time.sleep(0.1)


def send(file: str, *endpoints: str) -> None:
    settings.configure()
    django.setup()
    messages = json.loads(Path(file).read_text())
    with ThreadPoolExecutor(WORKERS) as pool:
        list(pool.map(lambda start: send_each(messages[start::WORKERS], endpoints), range(WORKERS)))


if __name__ == "__main__":
    if sys.argv[1] == "serve":
        serve(*sys.argv[2:])
    else:
        send(*sys.argv[2:])
