"""The command lines, messages and aliases that sendmail takes. No node runs."""

from smtp.sendmail.sendmail_rig import SendmailRig

# The command lines of Debian's cron, cronie, PHP, git, mutt and scripts, and what each stores.
OPTIONS = {
    "-FCronDaemon -i -B8BITMIME -oem ann": "RCPT TO:<ann>\nBDAT",
    "-FCronDaemon -i -odi -oem -oi -t -f cron": 'From: "CronDaemon" <cron>\r\n',
    "-t -i -fweb@x.test": "<web@x.test> SMTPUTF8\nRCPT TO:<to@x.test>\n",
    "-i -f 'G <g@x.test>' a b,c": "RCPT TO:<a>\nRCPT TO:<b>\nRCPT TO:<c>\n",
    "-oem -oi -N 'delay, failure' -R hdrs -- -a": "HDRS\nRCPT TO:<-a> NOTIFY=FAILURE,DELAY",
    "ann -tir '<>' -V 'a b'": "FROM:<> SMTPUTF8 ENVID=a+20b\nRCPT TO:<ann>\nRCPT",
    "-i -f a -F 'x\"\nBcc: y' ann": 'From: "x\\"?Bcc: y" <a>\r\n'}
FAILURES = [
    ("sendmail", 64, "no recipients"), ("sendmail -t", 64, "no recipients"),
    ("sendmail a -f", 64, "needs a value"), ("sendmail -bd", 64, "-bd is not"),
    ("sendmail -q15m", 64, "-q15m is not"), ("sendmail -Z a", 64, "-Z is not"),
    ("sendmail -N never,delay a", 64, "-N takes"), ("sendmail a..@ b@@c", 65, "is not an address"),
    ("trap '' XFSZ; ulimit -f 1; seq 1000 | sendmail ann", 75, "send again")]
ALIASES = """\ufeff# comment
Root: a@x.test, # Ann\r
\t"B, B" <b@x.test>
copy: copy, \\root
ping: pong
pong: ping
pipe: "|/bin/cat a,b"
file: /dev/null, c
list: :include:{0}/list
lost: f, :include:{0}/none
""" + "".join(f"n{level}: n{level + 1}\n" for level in range(101))
# The arguments, their targets, and the warning.
EXPANSIONS = [
    ("ROOT+x@localhost", "a@x.test b@x.test", ""), ("root@x.test", "root@x.test", ""),
    ("-n root", "root", ""), ("copy", "copy root", ""), ("ping", "ping", "loop at ping"),
    ("pipe", "pipe", "aliases:7: |/bin/cat a,b is refused"), ("file", "c", ""),
    ("list", "d e", "aliases loop"), ("lost", "f lost", "none does not exist"),
    ("n1", "n101", ""), ("n0", "n100", "exceed 100 levels")]


def check_stores(rig: SendmailRig, command: str, content: str, part: str, end: str) -> None:
    file = rig.output(f"{command}; cat *.mail; rm *.mail", content)
    rig.check(f"{command} to store {part!r} and {end!r}", part in file and file.endswith(end), file)


def test_options(rig: SendmailRig) -> None:
    for options, part in OPTIONS.items():
        check_stores(rig, f"sendmail {options}", "To: to@x.test\n\n.\nend", part,
                     "\r\n\r\n.\r\nend\r\n")


def test_a_failure_stores_nothing(rig: SendmailRig) -> None:
    for command, status, words in FAILURES:
        with rig.case(command):
            code, _, errors = rig.shell(command, "Subject: x\n\n")
            rig.equal("the exit code and the files", (code, rig.files()), (status, []))
            rig.contains("the error", errors, words)


def test_recipients_from_the_header(rig: SendmailRig) -> None:
    for change in "cat", r"sed 's/$/\r/'", "iconv -t UTF-16", "sed '1iFrom a Mon Jan 1'":
        check_stores(rig, f"{change} | sendmail -t",
                     'To: "B, A" <a>,\n b (c)\nBCC: d,\n e\nCc: none:;\n\nTo: f\n',
                     "8\nRCPT TO:<a>\nRCPT TO:<b>\nRCPT TO:<d>\nRCPT TO:<e>\nBDAT",
                     'To: "B, A" <a>,\r\n b (c)\r\nCc: none:;\r\n\r\nTo: f\r\n')
    # A resent message has only its new recipients. Without -i, a dot ends the message.
    check_stores(rig, "sendmail -t", "Resent-To: new\nTo: old\n\n..\n.\nrest\n",
                 "8\nRCPT TO:<new>\nBDAT", "\r\n\r\n..\r\n")
    # A missing comma loses no recipient, and a name adds none.
    for text in ("a@x, B <b@x", "a@x b@x", "<a@x><b@x>", "A <a@x> b@x", "a@x (c@x d@x) B b@x",
                 'c@x <a@x>, "c@x d@x" <b@x>'):
        rig.equal(f"the recipients of {text}", rig.output(f"sendmail -bv '{text}'"), "a@x\nb@x\n")


def test_a_session_stores_only_complete_messages(rig: SendmailRig) -> None:
    rig.aliases.write_text("root: ann")
    start = "MAIL FROM:<a>\nRCPT TO:<root>\nDATA\nSubject: x\n\n..y\n"
    for end in "\n", "\r\n":
        replies = rig.output("sendmail -bs", f"HELO h\n{start}.\n{start}".replace("\n", end))
        rig.equal("accepted messages", replies.count("250 2.0.0 Ok id="), 1)
        rig.equal("the files", rig.output("cat *; rm *"), "MAIL FROM:<a> SMTPUTF8\n"
                  "RCPT TO:<ann> ORCPT=rfc822;root\nBDAT 18 LAST\nSubject: x\r\n\r\n.y\r\n")


def test_aliases(rig: SendmailRig) -> None:
    rig.aliases.write_text(ALIASES.format(rig.folder))
    (rig.folder / "list").write_text(f"d\n e\n:include:{rig.folder}/list\n")
    for name, targets, warning in EXPANSIONS:
        _, output, errors = rig.shell(f"sendmail -bv {name}")
        rig.equal(f"the targets of {name}", output.splitlines(), targets.split())
        rig.check(f"the warning {warning!r}", warning in errors if warning else not errors, errors)
    with rig.case("newaliases names each faulty line"):
        rig.aliases.write_text("a: b\nA: c\nno colon\nd: |e\n")
        code, output, errors = rig.shell("newaliases")
        rig.check("two aliases", code == 0 and output.endswith(": 2 aliases\n"), (code, output))
        rig.contains("the errors", errors, "aliases:2: ", "aliases:3: ", "aliases:4: ")
