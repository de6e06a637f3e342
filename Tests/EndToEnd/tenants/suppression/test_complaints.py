"""Checks that a complaint about a newsletter stops no password reset, and that nothing vanishes."""

import email
import shutil

from kit.certificates import Certificate
from kit.http_client import request
from kit.next_host import Mail
from kit.node import Table
from kit.smtp_client import Client
from kit.system import run, wait_for, write_secret
from tenants.feedback.marks_rig import MarksRig

SENDER = "app@shop.test"
LINK = "List-Unsubscribe: <https://shop.test/leave>"
ONE_CLICK = f"{LINK}\r\nList-Unsubscribe-Post: List-Unsubscribe=One-Click"


def by(author: str, fields: str = LINK) -> str:
    return f"From: Shop <{author}@shop.test>\r\n{fields}"


def post(list_id: str) -> str:
    return by("member", f"List-Id: Talk <{list_id}>\r\nList-Post: <mailto:talk@shop.test>")


def stopped(rig: MarksRig, to: str, *headers: str) -> list[bool]:
    """Sends a message with each header. The null sender gets no bounce."""
    rig.expect_mail(to)
    ids = [rig.relay.send(to, header=header, sender="") for header in headers]
    return [rig.relay.wait_for_event(id=one, event="delivered,suppressed")["event"] == "suppressed"
            for one in ids]


def complain(rig: MarksRig, to: str, *headers: str) -> None:
    """All messages arrive before the first complaint."""
    mails = []
    for header in headers:
        rig.host.mails.pop(to, None)
        mails.append(rig.submit(header, SENDER, to))
    for mail in mails:
        rig.accepted(rig.complain(mail))


def entries(rig: MarksRig, query: str = "") -> list[Table]:
    return list(rig.relay.get(f"/v1/suppressions?{query}")["suppressions"])


def bounced(mail: Mail) -> list[str]:
    status = email.message_from_bytes(mail.content).get_payload(1).get_payload()
    return [part["Final-Recipient"].split()[1] for part in status if part["Final-Recipient"]]


def test_what_is_stopped_and_lifted(rig: MarksRig) -> None:
    rig.start()
    node, jo, al = rig.relay, rig.reader(), rig.reader()
    complain(rig, jo, by("news", ONE_CLICK), by("offers"))
    complain(rig, al, post("Talk.shop.test"))

    def check(when: str) -> None:
        rig.equal(f"mail for the newsletters' reader {when}",
                  stopped(rig, jo, by("other", ONE_CLICK), post("a.test"), by("NEWS"), by("offers"),
                          by("wiki"), by("redmine", "List-Id: <redmine.shop.test>")),
                  [True, True, True, True, False, False])
        rig.equal(f"mail for the list's member {when}",
                  stopped(rig, al, post("talk.shop.test"), post("a.test"), by("news", ONE_CLICK),
                          by("owner", "List-Id: <talk.shop.test>\r\nList-Post: NO")),
                  [True, False, False, True])

    check("after the complaints")
    with rig.case("finding"):
        found = entries(rig, f"address={jo}")
        rig.equal("the entries", [(one["list"], one["cause"]) for one in found],
                  [("*", "complaint")] * 2)
        rig.equal("by their list", entries(rig, "list=*"), found)
        paged, after = [], ""
        for _ in range(3):
            page = node.get(f"/v1/suppressions?limit=1{after}")
            paged += page["suppressions"]
            after = f"&after={(page['next'] or '').replace('+', '%2B')}"
        rig.equal("the pages", (paged, page["next"], page["total"]), (entries(rig), None, 3))
        rig.check("the table", "<talk.shop.test>" in node.command("suppress", "list"))
        rig.check("the hint", "with --list '*'" in node.run("suppress", "remove", jo).stderr)
    with rig.case("lifting, and the import of an export"):
        export = node.command("suppress", "export")
        node.command("suppress", "remove", jo, "--list", "*")
        node.command("suppress", "remove", al, "--list", "<talk.shop.test>")
        rig.equal("what is left", (entries(rig), stopped(rig, jo, by("offers"))), ([], [False]))
        node.command("suppress", "import", "-", content=export)
        rig.equal("the second export", node.command("suppress", "export"), export)
    with rig.case("an erasure and a restore"):
        rig.wait_until_empty()
        node.command("address", "erase", jo, "--yes")
        rig.check("that the address is gone", jo not in node.command("suppress", "export"))
        backup = str(rig.folder / "backup")
        node.command("backup", "save", backup)
        node.stop()
        shutil.rmtree(node.settings["node"]["data"])
        run(rig.folder, rig.program, "backup", "restore", backup, "--config", str(node.path),
            "--yes")
        node.start()
        check("in the restored cluster")
    with rig.case("an entry that other complaints would rely on"):
        entry = {"address": al, "list": "*", "cause": "complaint", "from_hash": "h000000000001",
                 "expires": "2999-01-01T00:00:00Z"}
        answer = node.request("/v1/suppressions/add", {"entries": [entry]})
        rig.refused(answer, 400, "cannot expire")
    with rig.case("a wider entry"):
        node.command("suppress", "add", jo, "--list", "*")
        rig.equal("the reset", stopped(rig, jo, by("wiki")), [True])
        node.command("suppress", "remove", jo, "--list", "*")
        rig.equal("the entries", entries(rig, f"address={jo}"), [])


def test_without_the_history(rig: MarksRig) -> None:
    """The header that the complaint returns then tells the author and the list."""
    rig.relay.settings["history"] = {"enabled": False}
    rig.start()
    jo, al = rig.reader(), rig.reader()
    complain(rig, jo, by("news"))
    complain(rig, al, post("talk.shop.test"))
    rig.equal("the lists", {one["address"]: one["list"] for one in entries(rig)},
              {jo: "*", al: "<talk.shop.test>"})
    for author in ("news", "wiki"):
        rig.relay.send(jo, header=by(author), sender="", body=author)
    rig.wait_until_empty()
    rig.equal("the mail", [mail.body for mail in rig.host.arrivals if jo in mail.recipients],
              [b"Hello.\r\n", b"wiki\r\n"])


def test_answers_over_http(rig: MarksRig) -> None:
    rig.start()
    shop, jo = rig.customer(), rig.reader()
    fields = {"List-Id": "<shop.test>"}
    rig.accepted(rig.complain(rig.send(shop, jo, headers=fields)))
    for author, status in (("ann", "suppressed"), ("wiki", "accepted")):
        answer = rig.post(shop, jo, headers=fields, **{"from": f"{author}@shop.test"})
        rig.equal(f"the answer to {author}", answer.json["messages"][0]["status"], status)
    rig.wait_until_empty()
    rig.equal("the messages, without a bounce", len(rig.host.arrivals), 2)
    token = rig.relay.ask("key create desk --account shop --role support")["token"]
    rig.refused(request(rig.relay.api, "/v1/suppressions/remove", {"addresses": [jo], "list": "*"},
                        {"Authorization": f"Bearer {token}"}), 403, "only bounces")


def test_bounces(rig: MarksRig) -> None:
    rig.cluster()
    for node in rig.relays:
        node.settings["account"] = [
            {"name": "events", "networks": ["127.0.0.3/32"], "reports": "events"},
            {"name": "skips", "networks": ["127.0.0.4/32"], "suppressed": "skip"}]
        node.settings["relay"]["allow"] = ["127.0.0.0/8"]
    drop = rig.folder / "drop"
    drop.mkdir()
    rig.relay.settings["relay"]["drop_folder"] = str(drop)
    rig.start()
    readers = [rig.reader() for _ in range(30)]
    rig.relay.command("suppress", "add", *readers, "--list", "*")
    rig.expect_mail(SENDER)
    run(rig.folder, "env", f"POSTHOUSE_DROP_FOLDER={drop}", rig.program, "sendmail", "-f", SENDER,
        readers[0], content=f"{by('wiki')}\r\n\r\nHello.\r\n")
    rig.relay.wait_for_event(event="suppressed", to=readers[0])
    for number, to in enumerate(readers[1:]):
        rig.relays[number % 3].send(to, header=by("wiki"), sender=SENDER)
    rig.relay.send(readers[0], header=by("news", ONE_CLICK), sender="sure@shop.test")
    for source in ("127.0.0.3", "127.0.0.4"):
        with Client(rig.relay.port, source) as client:
            rig.accepted(client.submit(f"{by('wiki')}\r\n\r\nHello.\r\n".encode(), readers[0],
                                       sender="quiet@shop.test"))
    rig.wait_until_empty()
    reports = list(rig.host.arrivals)
    rig.equal("who was told", {to for mail in reports for to in mail.recipients}, {SENDER})
    rig.equal("the recipients", sorted(to for mail in reports for to in bounced(mail)),
              sorted(readers))
    rig.check("that the bounces are combined", len(reports) <= 6, len(reports))
    rig.check("the cause", b"Recipient is on the suppression list" in reports[0].content)
    wait_for("an event for each", lambda: len(rig.told("report_sent", "to")) == len(readers))


def test_streams_of_users_and_accounts(rig: MarksRig) -> None:
    node = rig.relay
    node.add_user("file", "secret", "--stream", "transactional")
    pem = write_secret(rig.folder / "tls.pem", Certificate("relay.test").pem())
    port = node.add_listener(mode="submission", tls="starttls", certificate=pem, key=pem)
    node.settings["account"] = [{"name": "all", "users": ["file", "app"], "stream": "bulk"}]
    rig.start()
    node.command("user", "add", "app", "--cluster", content="secret\n")

    def session(user: str) -> Client:
        client = Client(port)
        rig.callback(client.close)
        client.sign_in(user, "secret")
        return client

    def stream(client: Client, header: str = "Subject: Hello") -> str:
        rig.expect_mail(to := rig.reader())
        sent = client.submit(f"{header}\r\n\r\nHello.\r\n".encode(), to).must_be(250).queue_id
        return str(node.wait_for_event(id=sent, event="accepted")["stream"])

    def listed() -> dict[str, str | None]:
        return {one["name"]: one["stream"] for one in node.get("/v1/users")["users"]}

    app, file = session("app"), session("file")
    rig.equal("the account's, the user's, the message's",
              [stream(app), stream(file, LINK), stream(file, "Posthouse-Stream: bulk")],
              ["bulk", "transactional", "bulk"])
    node.command("user", "update", "app", "--cluster", "--stream", "transactional")
    rig.equal("an open session", stream(app, LINK), "transactional")
    node.command("user", "add", "app", "--cluster", content="other\n")
    node.add_user("file", "other")
    both = {"app": "transactional", "file": "transactional"}
    rig.equal("after new passwords", listed(), both)
    node.command("config", "adopt", "--yes")
    rig.equal("after the adoption", listed(), both)
    node.command("user", "update", "file", "--cluster", "--stream", "none")
    rig.equal("after the removal", listed(), both | {"file": None})
    rig.refused(node.request("/v1/users/app", {"stream": "x"}, method="PUT"), 400, "stream takes")
    rig.refused(node.request("/v1/users/x", {"stream": "bulk"}, method="PUT"), 404, "no_such_user")
    users = rig.folder / "mistyped"
    users.write_text("app:hash stream=transactinal\n")
    rig.check("a mistyped stream",
              ":1: write stream=" in node.run("user", "list", "--file", str(users)).stderr)
    rig.wait_until_empty()
