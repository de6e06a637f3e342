"""Kept messages are listed, read and sent again, by those who may."""

import email
import json
import time

import pytest

from kit.application import Application
from kit.smtp_client import Client
from kit.system import wait_for
from tenants.content.content_rig import PDF, ContentRig, download, invoice, listed


def send(app: Application, *to: str, **members: object) -> str:
    mail = {"from": f"app@{app.account}.test", "to": to, "subject": "Hi", "text": "Hello."}
    return app.request("/v1/messages", mail | members).id


def test_parts(rig: ContentRig) -> None:
    rig.start()
    node, sent = rig.relay, rig.keep(invoice().as_bytes())
    content = node.get(f"/v1/messages/{sent}/content")
    rig.equal("the subject", content["subject"], "Rechnung für März")
    rig.check("the text", content["text"] == "Привет\r\n" * 5000, content["text"][:50])
    rig.equal("the HTML", (content["html"].strip(), content["cut"]), ("<p>Grüße</p>", []))
    pdf, page = content["attachments"]
    rig.equal("the first attachment", (pdf["name"], pdf["size"]), ("Größe " * 8 + ".pdf", len(PDF)))
    data, fields = download(node, f"{sent}/parts/{pdf['part']}")
    rig.check("its bytes and name", (data, fields.get_filename()) == (PDF, pdf["name"]))
    _, fields = download(node, f"{sent}/parts/{page['part']}")
    rig.equal("a page with a path", (page["name"], fields.get_filename(), fields["Content-Type"]),
              ("../x.html", "x.html", "application/octet-stream"))
    rig.check("the whole message",
              download(node, f"{sent}/raw")[0] == rig.arrived(content["to"][0]).content)
    reads = [one for one in node.get("/v1/audit")["entries"] if sent in json.dumps(one)]
    rig.equal("the audit", sorted(one["action"] for one in reads),
              ["getMessagePart", "getMessagePart", "getRawMessage", "showContent"])
    rig.refused(node.request(f"/v1/messages/{sent}/parts/99"), 404, "no part 99")
    rig.check("message show", "../x.html, text/html" in node.command("message", "show", sent))
    rig.equal("message cat", node.command("message", "cat", sent, "--part", str(page["part"])),
              "<script>alert(1)</script>")
    rig.check("message list", sent in node.command("message", "list", "--subject", "MÄRZ"))


def test_text_in_pieces(rig: ContentRig) -> None:
    rig.start()
    parts = (b"text/plain; charset=latin1\r\n\r\nf\xfcr", b"image/png\r\n\r\nPNG",
             "text/plain; charset=utf-8\r\n\r\nMärz".encode(),
             'text/html\r\n\r\n<meta charset="windows-1251">Привет'.encode("cp1251"))
    body = b"".join(b"--b\r\nContent-Type: %s\r\n" % part for part in parts) + b"--b--\r\n"
    for kind in (b"mixed", b"alternative"):
        sent = rig.keep(b"Content-Type: multipart/%s; boundary=b\r\n\r\n%s" % (kind, body))
        shown = rig.relay.get(f"/v1/messages/{sent}/content")
        rig.equal("the text", (shown["text"].split(), len(shown["attachments"])),
                  (["für", "März"], 1))
        rig.check("the charset of the HTML", "Привет" in shown["html"], shown["html"])


@pytest.mark.parametrize("lines", [1, pytest.param(640, marks=pytest.mark.long)])
def test_many_parts(rig: ContentRig, lines: int) -> None:
    """With 640 lines in each part, the message has 50 MB."""
    rig.relay.settings["relay"]["max_message"] = "60MB"
    rig.start()
    part = (b"--b\r\nContent-Type: application/x-data\r\nContent-Transfer-Encoding: base64\r\n\r\n"
            + (b"YWFh" * 19 + b"\r\n") * lines)
    text = ("é" * 400 + "x\r\n").encode() * 1400
    sent = rig.keep(b"Content-Type: multipart/mixed; boundary=b\r\n\r\n--b\r\n\r\n" + text
                    + part * 1001 + b"--b--\r\n")
    content = json.loads(download(rig.relay, f"{sent}/content")[0])
    rig.equal("what is cut", content["cut"], ["text", "attachments"])
    rig.check("whole characters", text.startswith(content["text"].encode()))
    rig.equal("the sizes", [one["size"] for one in content["attachments"]], [57 * lines] * 1000)
    rig.check("the last part", download(rig.relay, f"{sent}/parts/1002")[0] == b"a" * 57 * lines)


def test_who_reads(rig: ContentRig) -> None:
    """Only the shop keeps content."""
    rig.relay.settings["history"] = {}
    rig.start()
    node, shop, rival = rig.relay, rig.customer("shop"), rig.customer("rival")
    node.command("account", "update", "shop", "--keep-content", "1d")
    trial = Application(node, "shop", "manage", "--test")
    to = rig.recipient()
    rig.expect_mail(to)
    real, others = send(shop, to), send(rival, "delivered@simulator.posthouse.test")
    rig.wait_until_kept(real)
    tried = send(trial, "nobody@far.test")
    rig.wait_until_kept(tried)
    rig.wait_until_empty()
    for app, ids in ((shop, [tried, real]), (trial, [tried]), (rival, [])):
        rig.equal("a key's list", [one["id"] for one in app.get("/v1/messages")["messages"]], ids)
    sender = Application(node, "shop", "send")
    for last, body in (("content", None), ("raw", None), ("parts/0", None), ("resend", {})):
        for app, sent, status in ((rival, real, 404), (rival, others, 404), (trial, real, 403),
                                  (sender, real, 403),
                                  (trial, tried, 200 if body is None else 202)):
            rig.equal(last, app.request(f"/v1/messages/{sent}/{last}", body).status, status)
    again = node.request(f"/v1/messages/{tried}/resend", {}).id
    rig.check("test mail to stay a test", trial.get(f"/v1/messages/{again}/content")["test"])
    rig.wait_until_empty()
    node.command("account", "delete", "shop", "--yes")
    rig.equal("a deleted account's content", node.request(f"/v1/messages/{real}/raw").status, 404)
    # A stop saves the last rows, which would take up to a minute.
    node.stop()
    node.start()
    node.wait_for_metric("kept_messages", 0)


def test_resend(rig: ContentRig) -> None:
    rig.start()
    node, shop = rig.relay, rig.customer()
    fine, gone, slow = (rig.recipient() for _ in range(3))
    rig.expect_mail(fine, gone, slow)
    rig.host.replies[slow] = "451 4.2.0 Later"
    sent = send(shop, fine, gone, slow, tags={"invoice": "7"}, meta={"order": 1})
    wait_for("two deliveries", lambda: len(node.events(id=sent, event="delivered")) == 2)
    path = f"/v1/messages/{sent}/resend"
    rig.refused(node.request(path, {"to": [slow]}), 409, "still waits")
    partial = node.request(path, {})
    rig.equal("who is left out", (len(partial.json["messages"]), partial.json["waiting"]),
              (2, [slow]))
    told = node.run("message", "resend", sent, "--yes")
    rig.check("the command to say so", f"{slow} is left out" in told.stderr, told.stderr)
    del rig.host.replies[slow]
    wait_for("its delivery", lambda: node.run("queue", "retry", "--all", "--yes")
             and sent in listed(node))
    for to in ([], ["other@far.test"], [fine, "other@far.test"]):
        rig.refused(node.request(path, {"to": to}), 400, "recipients of the original")
    rig.equal("the command without --yes", node.run("message", "resend", sent).returncode, 77)
    shop.request("/v1/suppressions/add", {"addresses": [gone]})
    rig.equal("a suppressed recipient", node.request(path, {}).json.get("error"), "suppressed")
    again, repeated = (node.request(path, {"to": [fine.upper()]}, {"Idempotency-Key": "k"}).id
                       for _ in range(2))
    rig.equal("a repeated request", repeated, again)
    event = node.wait_for_event(id=again, event="delivered")
    rig.equal("the new message", [event[name] for name in ("account", "to", "tags", "meta")],
              ["shop", fine, {"invoice": "7"}, {"order": 1}])
    rig.equal("its original", event["resend_of"], sent)
    rig.equal("the original's resends", shop.get(f"/v1/messages/{sent}")["resent_as"],
              [partial.id, told.stdout.strip(), again])
    rig.check("them in its trace", f"Resent as {again}\n" in node.command("trace", sent))
    early = send(shop, fine, send_at=time.strftime("%FT%TZ", time.gmtime(time.time() + 86_400)))
    node.request(f"/v1/messages/{early}", method="DELETE")
    rig.refused(node.request(f"/v1/messages/{early}/resend", {}), 404, "not kept")
    old, new = (email.message_from_bytes(download(node, f"{one}/raw")[0]) for one in (sent, again))
    rig.equal("its content", (sorted(new.keys()), new.get_payload()),
              (sorted(old.keys()), old.get_payload()))
    rig.check("a new Message-ID", new["Message-ID"] != old["Message-ID"])
    node.command("domain", "remove", "shop.test", "--account", "shop", "--yes")
    rig.equal("a lost domain", node.request(path, {"to": [fine]}).json.get("error"),
              "sender_not_allowed")


def test_resend_of_smtp_mail(rig: ContentRig) -> None:
    node = rig.relay
    node.settings["account"] = [{"name": "filed", "networks": ["127.0.0.1"]}]
    rig.start()
    sent = rig.keep(b"DKIM-Signature: v=1\r\nMessage-ID: <own@far.test>\r\n\r\nHello.\r\n")
    event = node.wait_for_event(id=node.command("message", "resend", sent).strip(),
                                event="delivered")
    rig.equal("a signed message", (event["account"], event["message_id"]),
              ("filed", "<own@far.test>"))
    del node.settings["account"]
    node.settings["relay"] |= {"allow": [], "domains": [event["to"].split("@")[1]]}
    node.stop()
    node.start()
    rig.equal("without its account", node.request(f"/v1/messages/{sent}/resend", {}).status, 404)
    foreign = rig.keep(b"From: boss@shop.test\r\n\r\nPay.\r\n")
    rig.refused(node.request(f"/v1/messages/{foreign}/resend", {}), 409, "may not relay")


def test_resend_ignores_orcpt(rig: ContentRig) -> None:
    node = rig.relay
    node.settings["alias"] = [{"match": "team@old.test", "to": ["jo@void.test"]}]
    rig.start()
    with Client(node.port) as client:
        for line in ("EHLO client.test", "MAIL FROM:<app@client.test>",
                     "RCPT TO:<team@old.test> ORCPT=rfc822;everybody@void.test"):
            client.say(line).must_be(250)
        client.say("DATA").must_be(354)
        client.send_lines("Subject: Hi", "", "Hello.")
        sent = client.say(".").must_be(250).queue_id
    rig.wait_until_kept(sent)
    again = node.request(f"/v1/messages/{sent}/resend", {}).id
    rig.equal("who gets it", node.wait_for_event(id=again, event="accepted")["to"], "jo@void.test")


def test_pages_and_clear(rig: ContentRig) -> None:
    node, ids = rig.relay, []
    for _ in range(2):
        node.start()
        with Client(node.port) as client:
            ids += [client.submit(b"\r\nHi\r\n", f"r{n}@void.test").queue_id for n in range(4)]
        rig.wait_until_kept(*ids)
        node.kill()
    node.start()
    found, after = [], ""
    for _ in range(3):
        page = node.get(f"/v1/messages?limit=3{after}")
        found += [one["id"] for one in page["messages"]]
        after = f"&after={page['next']}"
    rig.equal("the pages", (found, page["next"]), (ids[::-1], None))
    rig.equal("by recipient", listed(node, "to=R3@void.test"), ids[::-4])
    rig.equal("the command", node.command("message", "clear", "--yes"), "deleted 8 messages\n")
    rig.equal("afterwards", (listed(node), node.request(f"/v1/messages/{ids[0]}/raw").status),
              ([], 404))
