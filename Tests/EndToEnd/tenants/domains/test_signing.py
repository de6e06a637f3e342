"""Mail leaves signed with the keys in files, and verifiers that are not ours agree."""

import pytest

from kit.messages import MESSAGE, SENDER, STRANGER, long_text, message
from kit.smtp_client import Client
from kit.system import LOOPBACK, ROOT, wait_for
from tenants.domains.key_file_rig import KeyFileRig, signers

LATER = "451 4.2.0 Try later"
LARGE = message(body=long_text("streamed", 1_200_000))
LONG_LINE = "<td>tea</td>" * 100
FLAWED = f"From: Tea, Ltd. <{SENDER}>\r\nSubject: s\r\n{LONG_LINE}\r\n"


@pytest.mark.parametrize("form", ["relaxed/relaxed", "relaxed/simple", "simple/simple"])
def test_corner_cases(rig: KeyFileRig, form: str) -> None:
    node = rig.relay
    rig.publish_zone(rig.new_key("football.example.com", "s1 --ed25519") + rig.new_key("own.test"))
    node.settings["dkim"] |= {"own": "own.test", "canonicalization": form, "expires": "7d"}
    rig.start()
    # dkimpy cannot parse a blank in front of a colon; VectorTests has that case.
    vectors = [path.read_bytes().removesuffix(b"\r\n") + b"\r\n"
               for path in sorted(ROOT.glob("Tests/Unit/DKIMTests/Vectors/*.eml"))
               if "space-colon" not in path.name]
    mails = [rig.deliver(node.port, one) for one in (*vectors, b"no header at all\r\n", LARGE)]
    names = ["football.example.com/s1", "football.example.com/s1-ed", "own.test/s1"]
    rig.equal("the signers", signers(mails[0]), names)
    rig.contains("the signatures", mails[0].content, f"c={form};", " x=")
    node.wait_for_log(f'"dkim":"{",".join(names)}"')
    node.wait_for_log('"dkim":"no_key,own.test/s1"')
    # `opendkim -t` puts a blank behind every colon, which the eighth vector lacks.
    rig.equal("objections", [line for line in rig.objections(*(mail.content for mail in mails))
                             if form != "simple/simple" or "/8: opendkim" not in line], [])
    rig.equal("who objects to a changed message", {
        line.split()[0] for line in rig.objections(b"Subject: other\r\n" + mails[0].content)},
        {"dkimpy", "OpenDKIM", "Mail::DKIM"})


def test_local_mail_and_reports_are_signed_but_not_a_strangers(rig: KeyFileRig) -> None:
    node, to = rig.relay, rig.recipient()
    rig.publish_zone(rig.new_key() + rig.new_key("relay.test"))
    rig.host.replies["gone@far.test"] = "550 5.1.1 No such user"
    rig.start()
    with Client(node.port, STRANGER) as client:
        rig.equal("a stranger's signers", signers(rig.deliver(client)), [])
    node.wait_for_log('"dkim":"stranger"')
    node.command("send", "-f", SENDER, to, "gone@far.test", content=MESSAGE.decode())
    mails = rig.arrived(to), rig.arrived(SENDER)
    rig.equal("the signers", list(map(signers, mails)), [["client.test/s1"], ["relay.test/s1"]])
    rig.check_verify(*mails)


def test_repairs_come_before_the_signature(rig: KeyFileRig) -> None:
    node, ways = rig.relay, [f"{way}@far.test" for way in ("bdat", "send", "http")]
    rig.publish_zone(rig.new_key())
    rig.start()
    # The long line comes after several blocks have gone to the disk.
    text = ("The quick brown fox jumps over the lazy dog.\r\n" * 9_000 + LONG_LINE).encode()
    large = rig.deliver(node.port, message(body=text + b"\r\n"))
    with Client(node.port) as client:
        client.envelope(ways[:1])
        rig.accepted(client.say(f"BDAT {len(FLAWED)} LAST\r\n{FLAWED[:-2]}"))
    node.command("send", "-f", SENDER, ways[1], content=FLAWED)
    node.request("/v1/messages",
                 {"from": SENDER, "to": ways[2:], "message": FLAWED.replace("\r", "")})
    mails = list(map(rig.arrived, ways))
    for mail in mails:
        rig.equal("From", mail.values("From"), [f'"Tea, Ltd." <{SENDER}>'])
    for mail, whole in (large, text), *((mail, LONG_LINE.encode()) for mail in mails):
        rig.check("short lines", max(map(len, mail.content.splitlines())) < 99)
        rig.check("the whole text", whole in mail.body.replace(b"=\r\n", b""))
    rig.check_verify(large, *mails)
    node.wait_for_log('"repaired":"missing empty line, unquoted name, line longer')
    signed = f"DKIM-Signature: v=1\r\n{FLAWED}".encode()
    rig.check("no repair of signed mail", rig.deliver(node.port, signed).content.endswith(signed))
    node.wait_for_log('"unrepaired":', "998 bytes: the sender has signed it")


@pytest.mark.slow
def test_keys_change_while_the_node_runs(rig: KeyFileRig) -> None:
    def wait_for_signer(selector: str) -> None:
        wait_for(selector, lambda: rig.signers_now() == [f"client.test/{selector}"])

    node, new = rig.relay, rig.files / "client.test/new.pem"
    rig.start()
    first = rig.new_key(selector="old")
    node.wait_for_log("DKIM keys read")
    rig.equal("signers without a record", rig.signers_now(), [])
    node.wait_for_log('"dkim":"no_record"')
    rig.publish_zone(first)
    second = rig.new_key(selector="new")
    node.wait_for_log("DKIM keys read", '"count":2')
    wait_for_signer("old")
    rig.publish_zone(second)
    new.write_text("-----BEGIN PRIVATE KEY-----\nMII")
    node.wait_for_log("new.pem holds no complete private key")
    wait_for_signer("new")
    new.unlink()
    wait_for_signer("old")


def test_a_key_still_signs_if_its_file_is_damaged_across_a_restart(rig: KeyFileRig) -> None:
    node = rig.relay
    rig.publish_zone(rig.new_key())
    rig.start()
    node.stop()
    (rig.files / "client.test/s1.pem").write_text("")
    node.start()
    node.wait_for_log("s1.pem holds no complete private key")
    rig.equal("the signers", rig.signers_now(), ["client.test/s1"])


def test_one_signature_serves_100_domains_and_a_retry(rig: KeyFileRig) -> None:
    node, recipients = rig.relay, [f"ann@d{number}.test" for number in range(100)]
    rig.publish_zone(rig.new_key())
    for to in recipients:
        rig.dns.put(to.removeprefix("ann@"), "A", LOOPBACK)
    del node.settings["route"]
    node.settings["delivery"]["port"] = rig.host.port
    rig.host.replies[recipients[0]] = LATER
    rig.start()
    queue_id = node.send(*recipients, header=f"From: {SENDER}")
    rig.host.wait_for(recipients[1:])
    node.deferral(recipients[0])
    rig.contains("queue show", node.command("queue", "show", queue_id), "dkim=client.test/s1")
    rig.host.replies.clear()
    node.retry()
    rig.arrived(recipients[0])
    rig.equal("the signers", list(map(signers, rig.host.arrivals)), [["client.test/s1"]] * 100)
    rig.equal("signatures", node.metric("dkim_signatures_total"), 1)


@pytest.mark.slow
def test_mail_is_signed_after_the_node_that_took_it_has_died(rig: KeyFileRig) -> None:
    contents = {rig.recipient(): MESSAGE, rig.recipient(): LARGE}
    rig.publish_zone(rig.new_key())
    rig.cluster()
    for node in rig.relays:
        node.settings["delivery"]["retry"] = ["1s"]
    rig.host.replies = dict.fromkeys(contents, LATER)
    rig.start()
    rig.relay.command("cluster", "health", "--wait", "60s")
    with Client(rig.relay.port) as client:
        for to, content in contents.items():
            rig.accepted(client.submit(content, to))
    rig.relay.kill()
    rig.host.replies.clear()
    rig.check_verify(*map(rig.arrived, contents))
