"""Feedback reaches those it is for: in the reader's language, and at the sender's addresses."""

import json
import re

from kit.http_client import request
from kit.system import LOOPBACK, wait_for
from tenants.feedback.marks_rig import FORM, ONE_CLICK, MarksRig, link
from tenants.ses.ses_rig import signed, simple
from tenants.webhooks.webhook_rig import Endpoint, status, succeeded

LANGUAGES = ["en", "ar", "de", "es", "fr", "it", "ja", "ko", "nl", "pl", "pt", "ru", "sv", "tr",
             "uk", "zh", "zh-Hant"]


def test_languages(rig: MarksRig) -> None:
    rig.start()
    url, titles = link(rig.send(rig.customer(), list="news")), set()
    for asked, chosen in [*((one, one) for one in LANGUAGES), ("zh-TW", "zh-Hant"), ("*", "en"),
                          ("fi, DE-at;q=0.8, en;q=0.5", "de"), ("en;q=0.1,pt-BR", "pt"),
                          ("de;q=0", "en"), (";,-;q=,<b>", "en")]:
        page = rig.visit(url, headers={"Accept-Language": asked}).text
        rig.check(f"{chosen} for {asked}", f'lang="{chosen}"' in page and "news" in page, page)
        titles.update(re.findall("<h1>(.*)</h1>", page))
    rig.equal("different titles", len(titles), len(LANGUAGES))
    german = {"Accept-Language": "de"}
    rig.check("the answer", "Sie sind abgemeldet" in rig.visit(url, ONE_CLICK, FORM | german).text)
    rig.refused(rig.visit(url[:-9], headers=german), 404, "ungültig")


def test_feedback_addresses(rig: MarksRig) -> None:
    rig.start()
    app, to, path = rig.customer(), rig.reader(), "/v2/email/outbound-emails"
    mail = rig.send(app, headers={"CFBL-Address": "spam@shop.test", "CFBL-Feedback-ID": "7:1"})
    rig.check("signed fields", {"cfbl-address", "cfbl-feedback-id"} <= set(rig.signed(mail)))
    body = json.dumps(simple(to, FromEmailAddress="ann@shop.test",
                             FeedbackForwardingEmailAddress="back@shop.test")).encode()
    fields = signed({"id": app.id, "secret": app.secret}, rig.relay.api, "POST", path, body)
    sent = request(rig.relay.api, path, body, fields).json["MessageId"]
    rig.relay.wait_for_event(id=sent, event="delivered")
    rig.accepted(rig.bounce(rig.arrived(to).sender, to))
    rig.relay.wait_for_event(id=sent, event="late_bounce")
    rig.check("the bounce, passed on", to.encode() in rig.arrived("back@shop.test").content)


def test_leaving_a_topic(rig: MarksRig) -> None:
    rig.relay.settings["account_webhooks"] = {"allow": [LOOPBACK]}
    rig.start()
    app, path, handler = rig.customer(), "/v2/email/outbound-emails", Endpoint(LOOPBACK)
    rig.callback(handler.listener.close)
    handler.usual = status(200)
    succeeded(app.request(
        "/v1/webhooks", {"url": handler.url, "format": "ses", "events": ["unsubscribed"]}))

    def leave(**topic):
        body = json.dumps(simple(
            to := rig.reader(), FromEmailAddress="ann@shop.test",
            ListManagementOptions={"ContactListName": "MyList", **topic})).encode()
        fields = signed({"id": app.id, "secret": app.secret}, rig.relay.api, "POST", path, body)
        sent = request(rig.relay.api, path, body, fields).json["MessageId"]
        rig.relay.wait_for_event(id=sent, event="delivered")
        rig.click(link(rig.arrived(to)))
        text = wait_for("the notice", lambda: [
            text for _, text in handler.requests if sent.encode() in text])[0]
        told = json.loads(json.loads(text)["Message"])["subscription"]
        return [told["contactList"], *told["newTopicPreferences"].values()]

    rig.equal("a whole list", leave(), ["MyList", True, []])
    rig.equal("a topic", leave(TopicName="Sports"),
              ["MyList", False, [{"topicName": "Sports", "subscriptionStatus": "OptOut"}]])
