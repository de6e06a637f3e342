"""Lists are exported and read back, and imports are undone."""

import csv
import json
import re

from tenants.feedback.marks_rig import MarksRig, link

ENTRIES = [
    {"address": "jo@far.test", "list": "weekly", "cause": "unsubscribe",
     "reason": "=1+1;=2;\t+3\n@4; \"-5;'=6;'seven'"},
    {"address": "jo@far.test", "list": "**", "cause": "complaint", "reason": "transient"},
    {"address": "+1@far.test", "list": "-x", "reason": "'tis \"so\";\n  ü, b@far.test"},
    {"address": "'t@far.test", "cause": "manual", "since": "1999-01-02T03:04:05.678Z"},
    {"address": '"a,b;=c"@far.test', "list": "*"}, {"address": "#jörg@far.test"},
    {"address": "closed@far.test", "cause": "bounce", "automatic": True,
     "expires": "2099-01-01T12:00:00Z"}]


def imported(rig, text, *options):
    printed = rig.relay.command("suppress", "import", "-", "-o", "json", *options, content=text)
    return json.loads(printed)["import"]


def table(rig, *words):
    """An expiry follows queue time, which a stalled machine shifts. So only its day counts."""
    return re.sub(r"(2099-01-01T)[\d:]+", r"\g<1>12:00:00", rig.relay.command("suppress", *words))


def test_export(rig: MarksRig) -> None:
    node = rig.relay
    node.settings["suppression"] = {"enabled": True}
    rig.start()
    old, new = rig.customer("old"), rig.customer("shop")
    erased = [{"address": "erased@far.test", "list": "weekly", "cause": "unsubscribe"}]
    rig.equal("added", old.request("/v1/suppressions/add", {"entries": ENTRIES + erased}).json[
        "changed"], 8)
    node.command("address", "erase", "erased@far.test", "--yes")
    text = table(rig, "export", "--account", "old")
    rows = list(csv.reader(text.splitlines(keepends=True)))
    rig.equal("rows, and the erased address", (len(rows), "erased@" in text), (9, False))
    rig.check("the expiry", "2099-01-01T12:00:00.000Z,yes" in text, text)
    for mark in ",;\t":
        cells = [cell for row in csv.reader(text.splitlines(), delimiter=mark) for cell in row]
        rig.equal(f"formulas if {mark!r} divides",
                  [cell for cell in cells if cell.lstrip(' "')[:1] in set("=+-@")], [])
    listing = table(rig, "list", "--account", "old", "-o", "csv")
    rig.equal("the listing, which has a fingerprint in place of the key",
              re.sub(r"@\w{16}\.erased", "@", listing), re.sub(r"@\w{32}\.erased", "@", text))
    for form in (text, json.dumps(node.ask("suppress list --account old"))):
        batch = imported(rig, form, "--account", "shop")
        rig.equal("read back", table(rig, "export", "--account", "shop"), text)
        rig.equal("newsletter and receipt",
                  [rig.is_stopped(new, "erased@far.test", **members)
                   for members in ({"list": "weekly"}, {})], [True, False])
        node.command("suppress", "remove", "--import", batch, "--account", "shop")
        rig.equal("after undoing", rig.entries(new), [])
    with rig.case("without an account"):
        batch = imported(rig, text)
        own = table(rig, "export")
        rig.equal("undone", node.ask(f"suppress remove --import {batch}")["changed"], 8)
        rig.equal("lines left", table(rig, "export").count("\n"), 1)
        imported(rig, own)
        rig.equal("read back", (table(rig, "export"), own.count("\n")),
                  (own, text.count("\n")))


def test_undo(rig: MarksRig) -> None:
    rig.start()
    node, shop, club = rig.relay, rig.customer(), rig.customer("club")
    where = ("--account", "shop", "--list", "news")
    url = link(rig.send(shop, "clicks@far.test", list="news"))
    node.command("suppress", "add", "before@far.test", *where)
    kept = [f"{name}@far.test" for name in ("after", "before", "clicks", "twice")]
    text = "E-Mail;Abgemeldet\n" + "".join(f"n{n}@far.test;nein\n" for n in range(2100))
    text += "".join(f"{address};ja\n" for address in kept)
    ended = node.run("suppress", "import", "-", *where, content=text)
    rig.check("a question", ended.returncode == 65 and '"ja" in 4' in ended.stderr, ended.stderr)
    rig.equal("entries meanwhile", len(rig.entries(shop)), 1)
    batch = imported(rig, text, *where, "--ignore", "Abgemeldet")
    node.command("suppress", "add", "after@far.test", *where)
    node.command("suppress", "import", "-", *where, content="twice@far.test")
    rig.equal("the click", rig.click(url).status, 200)
    rig.equal("what another account undoes",
              club.request("/v1/suppressions/remove", {"import": batch}).json["changed"], 0)
    node.restart()
    node.command("suppress", "remove", "--import", batch, "--account", "shop")
    rig.equal("those with another reason", [entry[0] for entry in rig.entries(shop)], kept)
    with rig.case("two files with the same addresses"):
        ids = [imported(rig, f"email,list\njo@far.test,{name}\n", "--account", "club")
               for name in ("daily", "weekly")]
        node.command("suppress", "remove", "--import", ids[0], "--account", "club")
        rig.equal("the other file's entry", [one[1] for one in rig.entries(club)], ["weekly"])
    for value, is_unmet in (("true", True), ("Ja", False)):
        ended = node.run("suppress", "import", "-", "--dry-run", "--stop-if", f"Abgemeldet={value}",
                         content=text)
        rig.equal(f"a warning for {value}", "no row has" in ended.stderr, is_unmet)
