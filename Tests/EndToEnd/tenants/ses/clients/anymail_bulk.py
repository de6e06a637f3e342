"""A Django application that sends one mailing with Anymail, and prints each recipient's status.

    anymail_bulk.py FROM TO_WITH_A_NAME TO_WITHOUT_ONE
"""

import os
import sys

import django
from anymail.message import AnymailMessage
from django.conf import settings

sender, named, nameless = sys.argv[1:]
settings.configure(EMAIL_BACKEND="anymail.backends.amazon_ses.EmailBackend",
                   ANYMAIL={"AMAZON_SES_CLIENT_PARAMS": {"endpoint_url": os.environ["ENDPOINT"]}})
django.setup()
content = {"Subject": "Grüße, {{name}}", "Text": "{{unsubscribe_url}}"}
message = AnymailMessage(
    from_email=sender, to=[named, nameless], template_id="inline",
    headers={"Posthouse-List": "news"}, merge_data={named: {"name": "Jörg"}},
    merge_metadata={named: {"user": "{{7}}"}},
    esp_extra={"DefaultContent": {"Template": {"TemplateContent": content}}})
message.send()
print(*(message.anymail_status.recipients[to].status for to in (named, nameless)))
