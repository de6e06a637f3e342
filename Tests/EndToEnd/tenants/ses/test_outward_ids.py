"""SES's `MessageId` is unique among clusters, and notifications repeat the sender's id."""

import json
import shutil

from kit.application import Application
from kit.http_client import request
from kit.node import Node
from kit.system import LOOPBACK, run, wait_for
from tenants.feedback.marks_rig import MarksRig, link
from tenants.ses.ses_rig import signed, simple
from tenants.webhooks.webhook_rig import Endpoint, status, succeeded

PATH = "/v2/email/outbound-emails"
# Amazon's PHP reader, the class Aws\Sns\Message, rejects a notification that lacks one of these.
SNS_MEMBERS = ("Type", "MessageId", "TopicArn", "Timestamp", "Message", "Signature",
               "SignatureVersion", "SigningCertURL")


class IDRig(MarksRig):
    def configure(self, relay: Node) -> None:
        super().configure(relay)
        relay.settings["account_webhooks"] = {"allow": [LOOPBACK]}

    def open_shop(self) -> Application:
        self.start()
        app = self.customer()
        self.handlers = {name: Endpoint(LOOPBACK) for name in ("ses", "postmark")}
        for name, handler in self.handlers.items():
            self.callback(handler.listener.close)
            handler.usual = status(200)
            succeeded(app.request("/v1/webhooks", {
                "url": handler.url, "format": name, "events": ["unsubscribed"]}))
        return app

    def send_by_ses(self, app: Application, to: str) -> str:
        """Sending to the same recipient again repeats the request, as an SDK would."""
        body = json.dumps(simple(to, FromEmailAddress="ann@shop.test",
                                 ListManagementOptions={"ContactListName": "news"})).encode()
        fields = signed({"id": app.id, "secret": app.secret}, self.relay.api, "POST", PATH, body)
        answer = request(self.relay.api, PATH, body, fields | {"amz-sdk-invocation-id": "1"})
        self.relay.wait_for_event(id=answer.json["MessageId"], event="delivered")
        self.arrived(to)
        return str(answer.json["MessageId"])

    def check_notifications(self, to: str, sent: str) -> None:
        """The recipient unsubscribes, and both formats must report the id `sent`."""
        def notification(name: str):
            return json.loads(wait_for(f"the notification as {name}", lambda: [
                text for _, text in self.handlers[name].requests if to.encode() in text])[0])

        self.click(link(self.arrived(to)))
        sns = notification("ses")
        self.equal("missing members", [name for name in SNS_MEMBERS if not sns.get(name)], [])
        self.equal("the ids in the notifications", [
            json.loads(sns["Message"])["mail"]["messageId"], notification("postmark")["MessageID"]],
            [sent, sent])


def test_two_clusters(rig: IDRig) -> None:
    app, to, other = rig.open_shop(), rig.reader(), rig.reader()
    sent = rig.send_by_ses(app, to)
    rig.check_notifications(to, sent)
    rig.check_notifications(other, rig.post(app, other, list="news").id)
    queue_id, _, cluster = sent.rpartition("-")
    event = rig.relay.wait_for_event(id=queue_id)
    rig.equal("the event's ids", (event["id"], event["outward_id"]), (queue_id, sent))
    stranger = rig.customer("rival")
    for path in ("/v1/messages/", "/v1/events?id=", "/v1/trace?q=", "/v1/search?q="):
        rig.equal(f"who finds the message with {path}",
                  [to in one.request(path + sent).text for one in (app, stranger)], [True, False])
    rig.check("the trace", to in rig.relay.command("trace", sent))
    rig.wait_until_empty()
    rig.relay.kill()
    shutil.rmtree(rig.relay.data)
    rig.relay.start()
    again = rig.send_by_ses(rig.customer(), rig.reader())
    rig.check("another cluster's id", again.split("-")[2] != cluster, again)


def test_restored_without_history(rig: IDRig) -> None:
    """The new cluster has another id, and knows the message only from its link."""
    app, to, backup = rig.open_shop(), rig.reader(), str(rig.folder / "backup")
    sent = rig.send_by_ses(app, to)
    rig.relay.command("backup", "save", backup)
    rig.relay.command("seal", "export", key := str(rig.folder / "seal.key"))
    rig.relay.stop()
    shutil.rmtree(rig.relay.data)
    run(rig.folder, rig.program, "backup", "restore", backup, "--yes", "--config",
        str(rig.relay.path), "--seal-key", key)
    rig.relay.start()
    rig.equal("the history", rig.relay.events(id=sent), [])
    rig.check_notifications(to, sent)
