"""Acts as a platform with the Python client of OpenAPI Generator, and prints the results as JSON.

    generated_client.py URL TOKEN RECIPIENT
"""

import json
import sys

import posthouse

url, token, to = sys.argv[1:]
client = posthouse.ApiClient(posthouse.Configuration(host=url, access_token=token))
shop = {"posthouse_account": "shop"}
seen = {"accounts": [one.name for one in posthouse.AccountsApi(client).list_accounts().accounts]}

message = posthouse.InjectionRequest(
    var_from="Shop <app@shop.test>", to=[to], subject="Grüße", text="Hello.",
    headers={"X-Order": "4711"}, meta={"order": 4711, "items": ["tea"]},
    tags=[posthouse.InjectionTagRequest(name="campaign", value="spring")],
    attachments=[posthouse.InjectionAttachmentRequest(filename="a.txt", content="SGku")])
sending, history = posthouse.SendingApi(client), posthouse.HistoryApi(client)
seen["ids"] = [sending.send_message(message, idempotency_key="order-4711", **shop).messages[0].id
               for _ in range(2)]

cursor = None
for _ in range(60):
    page = history.list_events(event=["delivered", "returned"], tag="campaign=spring",
                               after=cursor, wait="5s", **shop)
    cursor = page.next
    if page.events:
        break
seen["events"] = [[one.id, one.smtp.code, one.meta, one.tags] for one in page.events]

domains = posthouse.DomainsApi(client)
added = domains.add_domain(posthouse.AddDomainRequest(domain="new.test"), **shop)
seen["record"] = added.records[0].value
seen["checked"] = domains.verify_domain("new.test", **shop).domain
seen["domains"] = sorted(one.domain for one in domains.list_domains(**shop).domains)
domains.remove_domain("new.test", **shop)
try:
    domains.show_domain("new.test", **shop)
except posthouse.ApiException as error:
    seen["removed"] = [error.status, error.data.error]
print(json.dumps(seen))
