"""Sends one message with the client that openapi-python-client has made, and prints its id.

    generated_mail.py FROM TO BCC FILENAME BASE64
"""

import os
import sys

from posthouse_client import AuthenticatedClient
from posthouse_client.api.sending import send_message
from posthouse_client.models import Accepted, InjectionAttachmentRequest, InjectionRequest

sender, to, bcc, filename, content = sys.argv[1:]
answer = send_message.sync(
    client=AuthenticatedClient(os.environ["ENDPOINT"], token=os.environ["TOKEN"]),
    body=InjectionRequest(
        from_=sender, to=[to], bcc=[bcc], subject="Grüße", text="Hello.",
        attachments=[InjectionAttachmentRequest(filename=filename, content=content)]))
if not isinstance(answer, Accepted):
    sys.exit(repr(answer))
print(answer.messages[0].id)
