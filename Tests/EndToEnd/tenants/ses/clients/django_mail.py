"""A Django application that sends one message. Its settings come from the environment.

    django_mail.py django-ses|django-ses-v2|anymail FROM TO BCC FILE
"""

import os
import sys

import django
from django.conf import settings
from django.core.mail import EmailMultiAlternatives

backend, sender, to, bcc, file = sys.argv[1:]
endpoint = os.environ["ENDPOINT"]
if backend == "anymail":
    settings.configure(EMAIL_BACKEND="anymail.backends.amazon_ses.EmailBackend",
                       ANYMAIL={"AMAZON_SES_CLIENT_PARAMS": {"endpoint_url": endpoint}})
else:
    settings.configure(EMAIL_BACKEND="django_ses.SESBackend", USE_SES_V2=backend.endswith("v2"),
                       AWS_SES_REGION_ENDPOINT_URL=endpoint)
django.setup()
message = EmailMultiAlternatives("Grüße", "Hello.", f"Jörg <{sender}>", [to], bcc=[bcc])
message.attach_alternative("<p>Hello.</p>", "text/html")
message.attach_file(file)
sys.exit(0 if message.send() == 1 else 1)
