"""An import or an erasure succeeds only if it has taken all addresses that the file asks for."""

import json
import shlex

from kit.rig import Rig

ANN, BOB, BOB2 = "ann@far.test", "bob@far.test", "bob.ray@home.test"
BOOK = f"Name,E-mail,Partner's E-mail\nAnn,{ANN},\nBob,{BOB},{BOB2}\n"
# More rows than the sample that decides the layout.
MANY = "".join(f"n{number}@far.test,\n" for number in range(1100))
WITH_A_SECOND_COLUMN = [
    BOOK, f"Recipient;Email\n{BOB2};{BOB}\n", f"email,other\n{BOB},{BOB2} (home)\n",
    f"email,other\n{BOB},Bob Ray Junior <{BOB2}>\n", f"email,other\n{MANY}{BOB},{BOB2}\n",
    f"email,other\n{MANY}{BOB},,{BOB2}\n"]
WITHOUT_ONE = [
    f"From,Email,Contact owner\nnews@shop.test,{BOB},sales@shop.test\n",
    f"email,reason\n{BOB},<postmaster@far.test>\n",
    f"email,trace\n{BOB},550 No such user. Write to postmaster@far.test for help\n",
    f"email,login,profile\n{BOB},{BOB.upper()},https://video.test/@bob.ray\n"]


def taken(rig: Rig, verb: str, text: str, *options: str) -> tuple[int, str, set[str]]:
    """The exit code, the messages, and the addresses that the command has acted on."""
    words = ["address", "erase", "--yes", "--file"] if verb == "erase" else ["suppress", "import"]
    ended = rig.relay.run(*words, "-", "-o", "json", *options, content=text)
    answer = json.loads(ended.stdout or "{}")
    rows = (answer.get("addresses", []) if verb == "erase"
            else rig.relay.ask("suppress list")["suppressions"])
    if "import" in answer:
        rig.relay.command("suppress", "remove", "--import", answer["import"])
    return ended.returncode, ended.stderr, {row["address"] for row in rows}


def test_a_second_column(rig: Rig) -> None:
    rig.relay.settings["suppression"] = {"enabled": True}
    rig.start()
    for verb in ("import", "erase"):
        for text in WITH_A_SECOND_COLUMN:
            code, said, addresses = taken(rig, verb, text)
            rig.equal(f"{verb} {text[-60:]}", (code, "--column" in said, addresses),
                      (65, True, set()))
        for text in WITHOUT_ONE:
            code, _, addresses = taken(rig, verb, text)
            rig.equal(f"{verb} {text}", (code, addresses), (0, {BOB}))
        rig.equal(f"{verb} of only owners", taken(rig, verb, f"Name,Owner\nAnn,{BOB}\n")[0], 65)
        both, first = taken(rig, verb, BOOK)[1].partition("to take: ")[2].split(", or only ")
        rig.equal(f"{verb} of both", taken(rig, verb, BOOK, *shlex.split(both))[::2],
                  (0, {ANN, BOB, BOB2}))
        code, said, addresses = taken(rig, verb, BOOK, *shlex.split(first))
        rig.equal(f"{verb} of one", (code, "Partner" in said, addresses), (0, True, {ANN, BOB}))
        late = taken(rig, verb, WITH_A_SECOND_COLUMN[4], "--column", "1", "--column", "other")
        rig.equal(f"{verb} of a late address", (late[0], len(late[2])), (0, 1102))
    for other in (BOB2, [BOB2]):
        text = json.dumps([{"email": BOB, "other": other}])
        for columns, expected in [([], (65, set())), (["email", "othre"], (65, set())),
                                  (["email", "other"], (0, {BOB, BOB2}))]:
            options = [f"--column={column}" for column in columns]
            rig.equal(f"{text} {options}", taken(rig, "import", text, *options)[::2], expected)


def test_an_import_in_part(rig: Rig) -> None:
    rig.relay.settings["suppression"] = {"enabled": True}
    rig.start()
    for text, expected in [
            (json.dumps({"Summaries": [ANN]}), (0, True)),
            (json.dumps({"Summaries": [ANN], "NextToken": "t"}), (10, False)),
            (f"{ANN}\nnobody\n", (65, False)),
            (f"order,email\n1000,{ANN}\n#1001,{BOB}\n", (65, False))]:
        ended = rig.relay.run("suppress", "import", "-", "-o", "json", content=text)
        rig.equal(text, (ended.returncode, json.loads(ended.stdout).get("complete")), expected)
