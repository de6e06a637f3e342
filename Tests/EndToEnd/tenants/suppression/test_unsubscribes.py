"""An imported unsubscribe stops mailings, and a deleted account's unsubscribes need a decision."""

import json
import subprocess

from kit.application import Application
from kit.system import run
from releases.archives import unpack
from tenants.feedback.marks_rig import MarksRig
from tenants.suppression.test_moving import imported
from tenants.suppression.test_wishes import WEEKLY, is_stopped

MAILCHIMP = ("Email Address,LEID,UNSUB_TIME,UNSUB_REASON,CLEAN_TIME\n"
             "left@far.test,1,2026-01-01 10:00:00,NORMAL,\ngone@far.test,2,,,2026-01-01 10:00:00\n")
# For each export, the list of its entry. JO stands for the address.
EXPORTS = [
    ("*", "Email Address,LEID,UNSUB_TIME\nJO,1,2026-01-01 10:00:00"),
    ("*", '{"members":[{"email_address":"JO","status":"unsubscribed","member_rating":2}]}'),
    ("**", '[{"email":"JO","reason":"unsub","sender":{"address":"news@shop.test"}}]'),
    (None, '[{"email":"JO","reason":"spam"}]'),
    ("**", "email,created\nJO,1772488800"),
    ("**", '[{"created":1772488800,"email":"JO"}]'),
    ("*", '[{"email":"JO","group_id":1,"group_name":"News","created_at":1772488800}]'),
    (None, "ip,email,created\n192.0.2.1,JO,1772488800"),
    (None, "status,reason,email,created\n5.1.1,550 Gone,JO,1772488800"),
    ("**", 'address,tags,created_at\nJO,*,"Mon, 02 Mar 2026 22:00:00 UTC"'),
    ("**", '{"items":[{"address":"JO","tags":["*"],"created_at":"2026-03-02"}]}'),
    (None, '{"items":[{"address":"JO","created_at":"2026-03-02"}]}'),
    ("*", '[{"EmailAddress":"JO","SuppressionReason":"ManualSuppression","Origin":"Recipient"}]'),
    (None, '[{"EmailAddress":"JO","SuppressionReason":"ManualSuppression","Origin":"Customer"}]'),
    (None, '[{"EmailAddress":"JO","SuppressionReason":"HardBounce","Origin":"Recipient"}]'),
    ("*", '[{"Type":"Unsubscribe","Email":"JO","From":"news@shop.test","Inactive":true}]'),
    (None, '[{"EmailAddress":"JO","Reason":"COMPLAINT"}]'),
    ("*", "email,subscribed_to_emails\nJO,false"),
    ("*", "email,email_disabled\nJO,true"),
    (None, "email,unsubscribed,bounced\nJO,true,true"),
    (None, "email,status,reason\nJO,unsubscribed,complaint"),
    ("weekly", "email,status,list\nJO,unsubscribed,weekly"),
    (None, "JO")]


def stopped(rig: MarksRig, app: Application, to: str) -> list[bool]:
    """For a newsletter, unmarked mail, and mail that is marked as transactional."""
    return [rig.is_stopped(app, to, **members)
            for members in ({"list": "news"}, {}, {"stream": "transactional"})]


def test_each_service(rig: MarksRig) -> None:
    rig.start()
    node, shop, club = rig.relay, rig.customer(), rig.customer("club")
    for number, (scope, text) in enumerate(EXPORTS):
        with rig.case(text):
            address = f"jo{number}@far.test"
            ended = node.run("suppress", "import", "-", "--account", "shop",
                             content=text.replace("JO", address))
            rig.equal("the exit code", ended.returncode, 0)
            rig.equal("the list", [one[1] for one in rig.entries(shop) if one[0] == address],
                      [scope])
            rig.equal("a note", "--unsubscribes-stop" in ended.stderr, scope in ("*", "**"))
    ended = node.run("suppress", "import", "-", "--dry-run",
                     content="email,created,extra\njo@far.test,1772488800,x")
    rig.check("a note on rows without a cause", "--list '*'" in ended.stderr, ended.stderr)
    rig.equal("what is stopped", [stopped(rig, shop, f"jo{n}@far.test") for n in (0, 2, 3)],
              [[True, False, False], [True, True, False], [True, True, True]])
    for address, options, scope in [
            ("a@far.test", ["--stop-if", "Accepts Marketing=no"], "*"),
            ("b@far.test", ["--stop-if", "Accepts Marketing=no", "--stop-if", "Dead=yes"], None),
            ("c@far.test", ["--stop-if", "Accepts Marketing=no", "--unsubscribes-stop=all"], None)]:
        imported(rig, f"email,Accepts Marketing,Dead\n{address},no,yes", "--account", "shop",
                 *options)
        rig.check(f"the entry with {options}", (address, scope, "unsubscribe") in rig.entries(shop))
    imported(rig, node.command("suppress", "export", "--account", "shop"), "--account", "club")
    rig.equal("our own export, read back", rig.entries(club), rig.entries(shop))


def test_without_an_account(rig: MarksRig) -> None:
    node = rig.relay
    node.settings["suppression"] = {"enabled": True}
    rig.start()
    batch = imported(rig, MAILCHIMP)
    rig.check("the newsletter", is_stopped(rig, "left@far.test", WEEKLY))
    rig.submit("Subject: Reset your password\r\n", "app@example.test", "left@far.test")
    rig.refused(node.inject("gone@far.test"), 400, "suppression list")
    node.command("suppress", "remove", "--import", batch)

    with rig.case("an account's newsletter would not be stopped"):
        shop = rig.customer()
        ended = node.run("suppress", "import", "-", content=MAILCHIMP)
        rig.check("a question", ended.returncode == 65 and "--account" in ended.stderr, ended)
        rig.equal("the entries", node.ask("suppress list")["suppressions"], [])
        imported(rig, MAILCHIMP, "--unsubscribes-stop", "all")
        rig.equal("the lists", [one["list"] for one in node.ask("suppress list")["suppressions"]],
                  [None, None])
    with rig.case("an account's key needs no option"):
        key = rig.folder / "key"
        key.write_text(shop.token)
        for url in (node.url, f"http://{node.api}"):
            run(rig.folder, rig.program, "suppress", "import", "-", "--server", url, "--token-file",
                str(key), content=MAILCHIMP)
        rig.equal("its list", rig.entries(shop),
                  [("gone@far.test", None, "bounce"), ("left@far.test", "*", "unsubscribe")])


def test_narrowing_an_earlier_import(rig: MarksRig) -> None:
    """The steps of Docs/Reference/Changelog.md, with and without the imported file.

    In the archive, `MAILCHIMP` is imported for shop, for the operator and for club.
    """
    node = rig.relay
    rig.leaves_mail_queued = True
    ids = unpack(rig, "0.6.0-node")["imports"]
    node.settings["suppression"] = {"enabled": True}
    rig.start()
    shop, club = Application(node, "shop"), Application(node, "club")
    imported(rig, MAILCHIMP, "--account", "shop")
    node.command("suppress", "remove", "--import", ids[0], "--account", "shop")
    node.command("suppress", "remove", "--import", ids[1])
    script = """
        posthouse suppress list --account club --cause unsubscribe -o json |
            jq '[.suppressions[] | select(.list == null and .import != null)]' > left.json
        posthouse suppress import left.json --account club --list '*' &&
            jq -r '.[].address' left.json |
                xargs -d '\\n' posthouse suppress remove --account club --
    """.replace("posthouse", rig.program).replace("--account", f"--server {node.url} --account")
    subprocess.run(["sh", "-ec", script], cwd=rig.folder, check=True)
    for app in shop, club:
        rig.equal(f"what is stopped for {app.account}",
                  [stopped(rig, app, to) for to in ("left@far.test", "gone@far.test")],
                  [[True, False, False], [True, True, True]])


def test_deleting_an_account(rig: MarksRig) -> None:
    node = rig.relay
    rig.start()
    for cause in ("unsubscribe", "complaint", "manual", "bounce"):
        Application(node, cause).request(
            "/v1/suppressions/add", {"addresses": ["jo@far.test"], "cause": cause})
        ended = node.run("account", "delete", cause, "--yes")
        rig.equal(f"a question for {cause}", (ended.returncode, "--no-keep" in ended.stderr),
                  (0, False) if cause == "bounce" else (64, True))
    rig.refused(node.request("/v1/accounts/manual", method="DELETE"), 409, "keep_suppressions")
    node.command("account", "delete", "manual", "--yes", "--no-keep-suppressions")
    rig.equal("a later account's list", rig.entries(Application(node, "manual")), [])

    for name, flag, count in [("unsubscribe", "--keep", 1), ("complaint", "--no-keep", 0)]:
        with rig.case(f"a kept list, and {flag}-suppressions"):
            node.command("account", "delete", name, "--yes", "--keep-suppressions")
            rig.refused(node.request("/v1/accounts", {"name": name}), 409, "keep_suppressions")
            node.command("account", "create", name, f"{flag}-suppressions")
            rig.equal("its entries", len(rig.entries(Application(node, name))), count)


def test_a_platform_deletes_an_account(rig: MarksRig) -> None:
    node = rig.relay
    rig.start()
    key = json.loads(node.command("key", "create", "mall", "--role", "platform", "-o", "json"))

    def call(method: str, path: str, body: object = None):
        return mall.request(f"/v1/accounts{path}", body, method=method)

    mall = Application(node, "kept")
    mall.credentials = {"Authorization": f"Bearer {key['token']}"}
    call("POST", "", {"name": "shop"})
    for name in ("shop", "kept"):
        node.command("suppress", "add", "jo@far.test", "--account", name, "--list", "news")
    rig.refused(call("DELETE", "/shop"), 409, "keep_suppressions=false")
    rig.equal("with a decision", call("DELETE", "/shop?keep_suppressions=false").status, 200)
    node.command("account", "delete", "kept", "--yes", "--keep-suppressions")
    for keeps in (True, False):
        rig.refused(call("POST", "", {"name": "kept", "keep_suppressions": keeps}), 409, "taken")
    rig.check("the kept list", "jo@" in node.command("suppress", "export", "--account", "kept"))
