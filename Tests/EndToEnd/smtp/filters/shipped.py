"""Checks the section "rspamd" of Docs/Guides/Milters.md with the files of Deploy/rspamd."""

from kit.dkim_key import Key
from kit.messages import SENDER, STRANGER
from kit.name_server import NameServer
from kit.rig import Rig
from kit.smtp_client import Client
from kit.system import Failure
from smtp.filters.real_filters import DEPLOY, rspamd
from smtp.filters.samples import GTUBE, letter

USUAL_ADDRESS = "inet:127.0.0.1:11332"
OTHER_RESULTS = b"Authentication-Results: other.test; spf=pass"
# Faults in the header that rspamd scores without any network check.
SPAM_FIELDS = (b"X-Mailer: Microsoft Outlook Express 5.00.2919.6700", b"X-Priority: 1",
               b"X-MSMail-Priority: High", b"Content-Type: text/html")
DOUBTFUL = letter(b"<p>Buy now</p>", *SPAM_FIELDS).replace(b"Minutes", b"BUY NOW AND SAVE $$$ ")
SPAM = (b"X-PHP-Originating-Script: 0:a.php(1) : eval()'d code\r\nSubject: More\r\n"
        + DOUBTFUL.replace(b"To: reader@example.test\r\n", b""))


def publish(dns: NameServer, key: Key) -> None:
    """The records of a well-run sending domain."""
    for name, kind, data in (
            (key.NAME, "TXT", key.record), ("_dmarc.client.test", "TXT", "v=DMARC1; p=none"),
            ("client.test", "TXT", "v=spf1 ip4:192.0.2.7 -all"), ("client.test", "A", "192.0.2.7"),
            ("client.test", "MX", "10 client.test."), ("mail.client.test", "A", "192.0.2.7"),
            ("7.2.0.192.in-addr.arpa", "PTR", "mail.client.test.")):
        dns.put(name, kind, data)


def check(rig: Rig, key: Key) -> None:
    settings = (DEPLOY / "filter.toml").read_text()
    if USUAL_ADDRESS not in settings:
        raise Failure(f"filter.toml does not name {USUAL_ADDRESS}, where rspamd listens")
    address = rig.enter_context(rspamd(rig.folder, rig.dns.port, key))
    (rig.folder / "posthouse.d").mkdir()
    (rig.folder / "posthouse.d/filter.toml").write_text(settings.replace(USUAL_ADDRESS, address))
    publish(rig.dns, key)
    port = rig.relay.add_listener(proxy_protocol=True, proxy_trusted=[STRANGER])
    submission = rig.relay.add_submission()
    rig.start()
    header = b"PROXY TCP4 192.0.2.7 192.0.2.1 7 25\r\n"
    with rig.case("incoming mail"), Client(port, STRANGER, header) as client:
        fields = rig.deliver(client, key.sign(letter(b"Hello.", OTHER_RESULTS), b"simple")).fields
        ours = [field for field in fields if field.startswith(b"Authentication-Results: relay.")]
        rig.check("results for SPF, DKIM and DMARC", len(ours) == 1 and all(
            method + b"=pass" in ours[0] for method in (b"spf", b"dkim", b"dmarc")), ours)
        rig.check("another host's results, and no mark",
                  OTHER_RESULTS in fields and b"X-Spam: Yes" not in fields, fields)
        rig.check("a mark on doubtful mail", b"X-Spam: Yes" in rig.deliver(client, DOUBTFUL).fields)
        for content in (SPAM, letter(GTUBE)):
            rig.begins(client.submit(content, rig.recipient()), ".: 554 5.7.1")
    with rig.case("outgoing mail"), Client(submission, STRANGER) as client:
        client.sign_in()
        fields = rig.deliver(client, letter(b"Hello.")).fields
        rig.check("no signature by rspamd", b"DKIM-Signature" not in b"".join(fields), fields)
        for content in (DOUBTFUL, SPAM):
            recipient = rig.recipient()
            rig.accepted(client.submit(content, recipient))
            reason = rig.relay.held().get(recipient, "")
            rig.check("a hold that names rspamd", "rspamd" in reason, reason)
    with rig.case("the HTTP mail of a key"):
        token = rig.relay.ask("key create app --role operate")["token"]
        good, bad = rig.recipient(), rig.recipient()
        for recipient, content in ((good, letter(b"Hello.")), (bad, SPAM)):
            rig.relay.request(f"/v1/messages?from={SENDER}&to={recipient}", content,
                              {"Authorization": f"Bearer {token}"})
        rig.arrived(good)
        rig.check("a hold that names rspamd", "rspamd" in rig.relay.held().get(bad, ""))
    rig.relay.command("queue", "drop", "--state", "held", "--yes")
    rig.conclude()
