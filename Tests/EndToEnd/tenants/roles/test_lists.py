"""An operator's lists cover all accounts, a platform's its own, and an account's only itself."""

from urllib.parse import quote

from kit.node import Table
from tenants.api.test_confinement import deferred, send
from tenants.roles.role_rig import Key, RoleRig

JO = "jo@far.test"
# The path of each list, and its members that have rows.
LISTS = {
    "domains": ["domains", "account_domains"], "keys": ["keys"], "webhooks": ["webhooks"],
    "suppressions": ["suppressions", "account_suppressions"], "queue": ["messages"],
    "messages": ["messages"]}


def pages(key: Key, name: str, query: str) -> list[Table]:
    found: list[Table] = []
    after = ""
    for _ in range(50):
        answer = key.call("GET", f"/v1/{name}?{query}{after}")
        assert answer.status == 200, answer.text
        found.append(answer.json)
        if not answer.json.get("next"):
            return found
        after = f"&after={quote(answer.json['next'], safe='')}"
    raise AssertionError(f"the list of {name} has no end")


def rows(key: Key, name: str, query: str = "limit=1") -> list[Table]:
    return [row for page in pages(key, name, query) for part in LISTS[name] for row in page[part]]


def owners(key: Key, name: str, query: str = "limit=1") -> list[str]:
    return sorted(row.get("account") or "" for row in rows(key, name, query))


def test_who_sees_what(rig: RoleRig) -> None:
    rig.start()
    node = rig.relay
    admin = Key(node, "boss", "admin")
    mall, fair = Key(node, "mall", "platform"), Key(node, "fair", "platform")
    for platform, name in ((mall, "cafe"), (mall, "shop"), (fair, "rival")):
        platform.call("POST", "/v1/accounts", {"name": name})
    everybody = ["cafe", "plain", "rival", "shop"]
    for name in everybody:
        app, to = rig.customer(name), rig.recipient()
        node.command("account", "update", name, "--keep-content", "1d")
        node.wait_for_event(id=send(app, to), event="delivered")
        rig.arrived(to)
        deferred(rig, app, rig.recipient("far.test"))
        app.request("/v1/suppressions/add", {"addresses": [JO]})
        app.request("/v1/webhooks", {"url": "https://hook.test/", "enabled": False})
    rig.settle()
    for name in LISTS:
        with rig.case(name):
            rig.equal("the operator's", [one for one in owners(admin, name) if one], everybody)
            rig.equal("one platform's", owners(mall, name), ["cafe", "shop"])
            rig.equal("the other's", owners(fair, name), ["rival"])
            for key in (admin, mall):
                rig.equal("one account's", len(rows(key, name, "account=shop")), 1)
            seen = str(pages(mall, name, "limit=1"))
            rig.check("no foreign name in a cursor", "rival" not in seen and "plain" not in seen)
    summary = mall.call("GET", "/v1/queue/summary").json
    rig.equal("the waiting recipients", [one["recipients"] for one in summary["sites"]], [2])
    plan = mall.call("GET", "/v1/dns").json
    rig.equal("the plan", (plan["records"], {one["account"] for one in plan["account_records"]}),
              ([], {"cafe", "shop"}))
    rig.refused(mall.call("GET", "/v1/dns?domain=rival.test"), 404, "no_such_domain")
    for line in ("domain list", "suppress list", "queue list", "message list", f"trace {to}"):
        rig.check(f"the account in {line}", " shop " in node.call(line).stdout.replace("\n", " "))

    # A change still needs the account.
    hook, key_id = rows(mall, "webhooks")[0]["id"], rows(mall, "keys")[0]["id"]
    rig.refused(mall.call("DELETE", f"/v1/webhooks/{hook}"), 404, "no_such_webhook")
    rig.refused(mall.call("DELETE", "/v1/domains/shop.test"), 404, "no_such_domain")
    rig.refused(mall.call("DELETE", f"/v1/keys/{key_id}"), 400, "one account")
    rig.refused(mall.call("GET", "/v1/suppressions?export=true"), 400, "one account")

    confined = Key(node, "own", "manage", account="shop")
    for name in ("domains", "suppressions"):
        rig.equal(f"other accounts' {name}",
                  [page[f"account_{name}"] for page in pages(confined, name, "")], [[]])
    node.ask("account update cafe --platform fair --keep-platform-access")
    for name in LISTS:
        rig.equal(f"the {name} after a move", set(owners(mall, name)), {"shop"})


def test_support_finds_a_suppressed_address(rig: RoleRig) -> None:
    rig.relay.settings["suppression"] = {"enabled": True}
    rig.start()
    node, anna = rig.relay, Key(rig.relay, "anna", "support")
    for name in ("cafe", "club", "shop"):
        node.command("account", "create", name)
        node.command("suppress", "add", f"{name}@far.test", "--account", name)
    node.command("suppress", "add", JO, "--account", "cafe")
    node.command("suppress", "add", JO, "--account", "shop")
    node.command("suppress", "add", JO, "--account", "shop", "--list", "news")
    node.command("suppress", "add", "trap@far.test")
    node.command("suppress", "add", "left@far.test", "--list", "news")
    for limit in (1, 2, 100):
        rig.equal("the address", owners(anna, "suppressions", f"address=JO@far.test&limit={limit}"),
                  ["cafe", "shop", "shop"])
        rig.equal("all entries", owners(anna, "suppressions", f"limit={limit}"),
                  ["", "", "cafe", "cafe", "club", "shop", "shop", "shop"])
    rig.equal("one newsletter", owners(anna, "suppressions", "list=news&limit=1"), ["", "shop"])
    rig.equal("the exit code", anna.run(f"suppress list {JO}"), 0)
    rig.exits(node.call("suppress list nobody@far.test"), 66, "not on any list")
    rig.exits(node.call(f"suppress remove {JO}"), 66, "with --account cafe or",
              "--account shop --list 'news'")

    # No output moves a customer's entry into another list.
    for number, line in enumerate(("export", "list -o csv", "list -o json")):
        node.command("account", "create", f"copy{number}")
        node.command("suppress", "import", "-", "--account", f"copy{number}",
                     content=node.command("suppress", *line.split()))
        copied = node.ask(f"suppress list --account copy{number}")["suppressions"]
        rig.equal(f"what {line} imports", [one["address"] for one in copied],
                  ["left@far.test", "trap@far.test"])


def test_a_list_that_feeds_a_removal(rig: RoleRig) -> None:
    """A customer has claimed the operator's domain, and a script removes unverified domains."""
    rig.start()
    node, admin = rig.relay, Key(rig.relay, "boss", "admin")
    node.command("domain", "add", "firm.test", "--verified")
    rig.customer("shop").request("/v1/domains", {"domain": "firm.test"})
    listed = node.ask("domain list")
    rig.equal("what a removal without an account reaches",
              [(one["domain"], one["verified"]) for one in listed["domains"]],
              [("firm.test", True)])
    rig.equal("the accounts' domains",
              [(one["account"], one["domain"]) for one in listed["account_domains"]],
              [("shop", "firm.test"), ("shop", "shop.test")])
    rig.equal("the pages", owners(admin, "domains"), ["", "shop", "shop"])
    rig.equal("one name", owners(admin, "domains", "domain=FIRM.test"), ["", "shop"])
    rig.equal("the removal of an account's domain",
              node.call("domain remove shop.test --yes").returncode, 66)
