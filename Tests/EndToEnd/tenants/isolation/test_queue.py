"""When the queue or its memory runs short, only the largest owners are refused."""

import base64
import os
import subprocess

import pytest

from kit.messages import DOMAIN, MESSAGE, STRANGER
from kit.smtp_client import Client
from kit.system import PATIENCE_SECONDS, wait_for
from tenants.isolation.isolation_rig import WORKING, IsolationRig, until_refused
from tenants.reports.report_rig import ReportRig, bounce, complaint, letter


def has_alarm(rig: IsolationRig, label: str) -> bool:
    """Whether the status, the metrics and the check of the health all show the alarm."""
    node = rig.relay
    return (label in [one["label"] for one in node.get("/v1/cluster")["reasons"]]
            and node.metrics().get("posthouse_healthy") == 0
            and node.run("cluster", "health").returncode != 0)


def expect_alarm(rig: IsolationRig, label: str) -> None:
    wait_for(label, lambda: has_alarm(rig, label))


def test_the_only_sender_raises_the_alarm(rig: IsolationRig) -> None:
    node = rig.relay
    node.settings["relay"]["max_queued_messages"] = 50
    node.settings["delivery"]["enabled"] = False
    rig.start()
    until_refused(lambda: node.inject(rig.recipient()).status == 202)
    expect_alarm(rig, "alarm_quota")
    rig.equal("the alarms", node.get("/v1/cluster")["alarms"], ["quota"])
    node.wait_for_metric('mail_flow{state="stopped"}', 1)
    node.ask("queue drop --all --yes")
    wait_for("the end of the alarm", lambda: not node.get("/v1/cluster")["alarms"])


def test_a_newsletter_fills_the_memory(rig: IsolationRig) -> None:
    node = rig.relay
    node.settings["node"]["memory"] = "80MiB"
    node.settings["delivery"]["enabled"] = False
    rig.start()
    bank, shop = rig.customer("bank"), rig.customer("shop")
    for _ in range(12):
        rig.equal("mail that waits", rig.post(bank).status, 202)
    until_refused(lambda: rig.post(shop, 200, stream="bulk").status == 202)
    rig.refused(rig.post(shop, 200, stream="bulk"), 429, "account_quota")
    wait_for("nearly all of the memory", lambda: node.metric("queue_memory_used_ratio") > 0.88)
    for app in (bank, shop):
        rig.equal(f"a code of {app.account}", rig.post(app, stream="transactional").status, 202)
    rig.accepted(rig.incoming())
    text = wait_for("the largest owner in the status", rig.shortage)
    command = "queue bounce --account shop --stream bulk"
    rig.check("the owner and a command", "account shop (bulk)" in text and command in text, text)
    expect_alarm(rig, "memory_full")
    node.ask("queue drop --account shop --stream bulk --yes")
    wait_for("room for the next list", lambda: rig.post(shop, 200, stream="bulk").status == 202)
    wait_for("the end of the shortage", lambda: not rig.shortage())


def test_incoming_mail_fills_the_queue(rig: IsolationRig) -> None:
    node = rig.relay
    node.settings["relay"]["max_queued_messages"] = 200
    node.settings["delivery"]["enabled"] = False
    rig.start()
    rig.equal("one network alone", until_refused(lambda: rig.incoming().code == 250), 182)
    text = wait_for("the largest owner in the status", rig.shortage)
    network = STRANGER.rpartition(".")[0]
    rig.check("the network", f"incoming mail from {network}.0/24 91 %" in text, text)
    with Client(node.port, f"{network}.77") as neighbour:
        rig.begins(neighbour.envelope([rig.recipient()]), "RCPT: 452 4.3.1")
    rig.accepted(rig.incoming("127.9.9.9"))
    with Client(node.port) as own:
        rig.accepted(own.submit(MESSAGE, rig.recipient(WORKING)))
    rig.equal("the operator's mail by HTTP", node.inject(rig.recipient()).status, 202)

    def queued(*selector: str) -> int:
        return int(node.get("/v1/queue?" + "&".join(("limit=1", *selector)))["total"])

    rig.equal("incoming and other mail", [queued("incoming=true"), queued("incoming=false")],
              [183, 2])
    rig.equal("one client's mail", queued("client=127.9.9.9"), 1)
    remedy = f"queue drop --incoming --client {network}.0/24"
    rig.check("a command for the network", remedy in text, text)
    for wrong in (["--client", "example.org"], ["--incoming", "--older", "1s", "--for", "1h"]):
        ended = node.run("queue", "drop", *wrong, "--yes")
        rig.check(f"a refusal of {wrong}", ended.returncode != 0)
    node.ask(f"{remedy} --yes")
    rig.equal("the others' mail", queued(), 3)
    wait_for("room for the network", lambda: rig.incoming().code == 250)


def test_a_batch_does_not_overrun_the_reserve(rig: IsolationRig) -> None:
    """All messages of a batch are decided before the first one is in the queue."""
    node = rig.relay
    node.settings["relay"]["max_queued_messages"] = 200
    node.settings["delivery"]["enabled"] = False
    rig.start()
    bank, shop = rig.large_customer("bank"), rig.large_customer("shop")
    shop.request("/v1/messages/batch", {"messages": [rig.mail(shop) for _ in range(400)]})
    queued = node.get("/v1/queue?limit=1")["total"]
    rig.check("nearly all, but not all", 180 <= queued <= 194, queued)
    rig.equal("another account", rig.post(bank).status, 202)


def test_delay_notices_leave_the_reserve(rig: IsolationRig) -> None:
    """Each deferred message causes a notice, and the notices are deferred too."""
    node = rig.relay
    node.settings["relay"]["max_queued_messages"] = 100
    node.settings["delivery"] |= {"delay_notice": "1s", "retry": ["2s"]}
    rig.start()
    bank = rig.customer("bank")
    messages = [{"from": f"app@{DOMAIN}", "to": [rig.recipient()], "text": "Hi."}
                for _ in range(80)]
    answer = node.request("/v1/messages/batch", {"messages": messages})
    rig.equal("refused messages", answer.json["refused"], 0)

    def queued() -> int:
        return int(node.get("/v1/queue?limit=1")["total"])

    omitted = "no delay notice is sent: the sender has used its share of the queue"
    wait_for("a decision about each notice", lambda: queued() + len(node.logged(omitted)) >= 160)
    rig.check("some notices, and a reserve", 80 < queued() <= 96, queued())
    rig.equal("another account", rig.post(bank).status, 202)


def test_a_refused_file_does_not_block_the_drop_folder(rig: IsolationRig) -> None:
    node, drop = rig.relay, rig.folder / "drop"
    drop.mkdir()
    node.settings["relay"] |= {"max_queued_messages": 50, "drop_folder": str(drop)}

    def sendmail(stream: str, recipient: str) -> str:
        subprocess.run(
            [rig.program, "sendmail", "-n", "-f", "web@shop.test", recipient], check=True,
            input=f"Posthouse-Stream: {stream}\n\nHello.\n", text=True, timeout=PATIENCE_SECONDS,
            env=os.environ | {"POSTHOUSE_DROP_FOLDER": str(drop)})
        return recipient

    rig.start()
    for _ in range(50):
        sendmail("bulk", rig.recipient())
    last = sendmail("bulk", rig.recipient(WORKING))
    wait_for("a refusal", lambda: node.logged("message refused", "452 4.3.1"))
    code = sendmail("transactional", rig.recipient(WORKING))
    wait_for("the sign-in code", lambda: code in node.delivered())
    rig.check("the newsletter to wait", last not in node.delivered())
    node.command("queue", "drop", "--domain", DOMAIN, "--yes")
    wait_for("the rest of the newsletter", lambda: last in node.delivered())


def test_reports_pass_a_full_share(rig: ReportRig) -> None:
    node = rig.relay
    node.settings["relay"]["max_queued_messages"] = 50
    node.settings["route"] = [{"domains": [DOMAIN], "via": "discard"}]
    rig.start()
    node.command("queue", "hold", "--domain", DOMAIN, "--for", "1h", "--yes")
    shop = rig.customer("shop")
    mail = rig.sent(shop)
    rig.wait_until_empty()
    spam = until_refused(lambda: rig.bring(letter("Buy."), rig.recipient()).code == 250)
    rig.equal("incoming mail", spam, 46)
    rig.expect_mail("app@shop.example.com")
    rig.accepted(rig.bring(bounce(mail), mail.sender))
    rig.accepted(rig.bring(complaint(mail), mail.sender))
    rig.equal("the events", {one["event"] for one in rig.late(mail)}, {"bounced", "complained"})
    wait_for("the forwarded bounce", lambda: rig.mail_to("app@shop.example.com"))


@pytest.mark.root
def test_large_mail_fills_the_disk(rig: IsolationRig) -> None:
    """The refused sender keeps trying, so its refused uploads must not use up the reserve."""
    node = rig.relay
    node.settings["delivery"]["enabled"] = False
    rig.shrink_disk(node, 128)
    port = node.add_submission()
    rig.start()
    bank, shop = rig.customer("bank"), rig.large_customer("shop")
    noise = base64.encodebytes(os.urandom(1_500_000)).decode()

    def send_code() -> None:
        code = rig.post(bank, stream="transactional")
        rig.check("the other account's code", code.status == 202, code.text)

    def send_large() -> bool:
        status = rig.post(shop, text=noise, stream="bulk").status
        send_code()
        return status == 202

    rig.check("room for much mail", until_refused(send_large, 100) > 10)
    for _ in range(20):
        send_large()
    content = f"From: app@shop.test\nPosthouse-Stream: bulk\n\n{noise}".replace("\n", "\r\n")
    with Client(port) as client:
        client.sign_in(shop.id, shop.secret)
        for _ in range(8):
            reply = client.submit(content.encode(), rig.recipient(), sender="app@shop.test")
            rig.check("the reply to an upload by SMTP", reply.code in (250, 452), reply)
            send_code()
    text = wait_for("the largest owner in the status", lambda: not send_large() and rig.shortage())
    rig.check("the disk and the owner", "disk of a" in text and "shop (bulk)" in text, text)
    # Compaction can end the shortage for a sender that has stopped, so the shop keeps sending.
    wait_for("alarm_disk", lambda: not send_large() and has_alarm(rig, "alarm_disk"))
