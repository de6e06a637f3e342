"""Accounts of real clients: by sign-in, PROXY and XCLIENT, with rewriting, filters and a reload."""

from kit.messages import STRANGER, USER, message
from kit.milter_protocol import CONTINUE, END, change_field, change_sender
from kit.rig import Rig
from kit.smtp_client import Client
from kit.system import LOOPBACK, wait_for

REFUSED = "MAIL: 550 5.7.1 Sender domain bank.test is not allowed: account"


def test_accounts(rig: Rig) -> None:
    node = rig.relay
    node.settings["relay"]["allow"] = [LOOPBACK, "192.0.2.0/24"]
    node.settings["account"] = [
        {"name": "alice", "users": [USER.upper()], "from": ["client.test"]},
        {"name": "office", "networks": ["192.0.2.0/24"], "from": ["client.test"]}]
    node.settings["rewrite"] = [{"from": "*@*.internal", "to": "*@client.test"}]
    submission = node.add_submission()
    proxied = node.add_listener(proxy_protocol=True, proxy_trusted=[LOOPBACK])
    fronted = node.add_listener(xclient_trusted=[LOOPBACK])
    milter = rig.milter("editor")
    milter.script = {END: change_sender("<new@elsewhere.test>") + CONTINUE}
    rig.add_filter(milter, fronted)
    rig.start()
    rule = node.ask("queue hold --account Alice --for 1h --yes")["rule"]

    with rig.case("sign-in"), Client(submission, STRANGER) as client:
        client.sign_in()
        rig.begins(client.envelope([], "a@bank.test"), f"{REFUSED} alice may send from client.test")
        recipient = rig.recipient()
        reply = client.submit(message(), recipient)
        rig.check("the account in queue show",
                  "Account   alice\n" in node.call(f"queue show {reply.queue_id}").stdout)
        wait_for("the log line", lambda: node.logged("accepted", '"account":"alice"'))
        rig.equal("held mail", list(node.held()), [recipient])
        node.ask(rule["release"] + " --yes")
        rig.arrived(recipient)
    header = b"PROXY TCP4 192.0.2.9 127.0.0.1 1234 25\r\n"
    with rig.case("PROXY and rewriting"), Client(proxied, proxy_header=header) as client:
        rig.begins(client.envelope([], "a@bank.test"), f"{REFUSED} office")
        recipient = rig.recipient()
        rig.accepted(client.submit(message([b"From: a@db.internal"]), recipient,
                                   sender="a@db.internal"))
        rig.equal("the sender", rig.arrived(recipient).sender, "a@client.test")
        node.settings["account"][1]["from"].append("bank.test")
        node.reload()
        rig.begins(client.envelope([], "a@bank.test"), "MAIL: 250")
    with rig.case("XCLIENT and a filter"), Client(fronted) as client:
        client.say("EHLO front.test")
        client.say("XCLIENT ADDR=192.0.2.9")
        rig.begins(client.submit(message([b"From: a@other.test"]), rig.recipient()),
                   ".: 550 5.7.1 Header From domain other.test")
        wait_for("the log line", lambda: node.logged("message refused", "other.test"))
        rig.equal("the filter's sender", rig.deliver(client).sender, "new@elsewhere.test")
        wait_for("the log line", lambda: node.logged("accepted", "elsewhere", '"account":"office"'))
        milter.script = {END: change_field(1, "From", "boss@other.test") + CONTINUE}
        rig.begins(client.submit(message(), rig.recipient()),
                   ".: 550 5.7.1 After the filters, header From domain other.test")
    for options in "--for 1h --yes", "--for 1h --dry-run", "--yes":
        with rig.case(f"a mistyped account with {options}"):
            ended = node.call(f"queue hold --account alise {options}")
            rig.equal("the result", (ended.returncode, "alise" in ended.stderr), (66, True))
    with rig.case("send"):
        recipient = rig.recipient()
        node.command("send", "-f", "a@other.test", recipient, content="Subject: x\n\nx\n")
        rig.arrived(recipient)
