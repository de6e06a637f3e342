"""Mail on its way from sendmail into the queue."""

from kit.system import wait_for
from smtp.sendmail.sendmail_rig import SendmailRig

BAD_FILES = r"""
    sendmail wrong; mv *.mail ../one; cp ../one ../two
    ln -s ../one 0a.mail; ln ../two 0b.mail; mkfifo 0c.mail; mkdir 0d.mail
    head -c -1 ../one >0e.mail; sed '1s/$/ ENVID=a\rb/' ../one >0f.mail
    cp ../one new.tmp; touch -d '25 hours ago' old.tmp"""


def test_mail_waits_for_the_node(rig: SendmailRig) -> None:
    rig.equal("the file's mode", rig.output(
        "umask 777; sendmail -f jo -F Jö -N success -V v1 ann; stat -c %a *", "text"), "640\n")
    rig.output("sendmail root@relay root@relay.test root@x.test", "text")
    code, _, errors = rig.shell("sendmail -t -f kim 'c@@x'",
                                "To: Lee, Ä <a@büro.test>\nBcc: b@x..test,\nd@x.test\n\nHi\n")
    rig.check("a warning", code == 0 and '"b@x..test" is not an' in errors, (code, errors))
    rig.start()
    with rig.case("the options of DSN are kept"):
        mail = rig.arrived("ann@own.test")
        rig.check("the name", mail.values("From")[0].endswith("?= <jo@own.test>"), mail.fields)
        rig.equal("the body", mail.body, b"text\r\n")
        rig.contains("the report", rig.arrived("jo@own.test").content, "Original-Envelope-Id: v1")
    with rig.case("root at the host name is a local address"):
        rig.equal("the recipients", rig.arrived("root@own.test").recipients,
                  ["root@own.test", "root@x.test"])
    with rig.case("a mistyped address costs only that recipient"):
        mail = rig.arrived("d@x.test")
        rig.equal("the recipients", mail.recipients, ["a@xn--bro-hoa.test", "d@x.test"])
        rig.equal("To", mail.values("To"), ["=?utf-8?Q?Lee=2C_=C3=84?= <a@xn--bro-hoa.test>"])
        rig.check("no blind copy", b"d@x.test" not in mail.content, mail.content)
        rig.contains("the report", rig.arrived("kim@own.test").content, "rfc822; b@x..test",
                     "rfc822; c@@x", "Status: 5.1.3")
    rig.expect_mail("root@x.test", "a@xn--bro-hoa.test")
    wait_for("an empty listing", lambda: rig.output("mailq") == "Mail queue is empty\n")


def test_a_file_stays_while_the_queue_is_full(rig: SendmailRig) -> None:
    node = rig.relay
    node.settings["relay"]["max_queued_messages"] = 1
    rig.host.replies["first@own.test"] = "450 4.2.0 Try later"
    rig.start()
    rig.output("sendmail first")
    node.deferral("first@own.test")
    node.wait_for_log("the queue is full")
    rig.output("sendmail second")
    node.wait_for_log("mail waits in the drop folder")
    rig.contains("mailq", rig.output("mailq"), " first@own.test\n", " second\n",
                 "Kbytes in 2 Requests.\n")
    rig.host.replies.clear()
    rig.output("sendmail -q")
    rig.host.wait_for(["first@own.test", "second@own.test"])
    node.stop()
    code, output, _ = rig.shell("sendmail third; mailq")
    rig.check("69 and the file", code == 69 and output.endswith(" third\n\n"), (code, output))


def test_mail_over_a_limit_is_reported_and_kept(rig: SendmailRig) -> None:
    rig.relay.settings["relay"] |= {"max_message": "1KB", "max_recipients": 100, "max_received": 10}
    for over in 0, 1:
        rig.output(f"sendmail -f root size{over}", "x" * (996 + over))
        rig.output(f"sendmail -f root $(seq {100 + over})")
        rig.output(f"sendmail -f root hops{over}", "Received: x\n" * (10 + over))
    rig.start()
    rig.host.wait_for(f"{name}@own.test" for name in ("root", "size0", "hops0", *range(1, 101)))
    wait_for("three refused files", lambda: len(rig.files("*.refused")) == 3)
    rig.wait_until_empty()
    reports = [mail.content for mail in rig.host.arrivals if not mail.sender]
    rig.equal("reports", len(reports), 3)
    rig.contains("them", b"".join(reports), "Status: 5.3.4", "Status: 5.5.3", "Status: 5.4.6")
    rig.equal("refusals in mailq", rig.output("mailq").count("(refused"), 3)


def test_links_fifos_and_partial_files_are_not_sent(rig: SendmailRig) -> None:
    rig.output(f"{BAD_FILES}; sendmail right")
    rig.start()
    rig.arrived("right@own.test")
    wait_for("the end of the files", lambda: not rig.files("*.mail"))
    rig.equal("the files", rig.files(), [*(f"0{name}.refused" for name in "abcdef"), "new.tmp"])
    rig.relay.wait_for_log("message in the drop folder refused", "0c.refused")
