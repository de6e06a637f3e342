"""`suppress import` reads Unicode however it was saved, and never guesses a code page."""

from kit.rig import Rig


def test_code_page_is_refused_until_saved_as_unicode(rig: Rig) -> None:
    rig.relay.settings["suppression"] = {"enabled": True}
    rig.start()
    file = rig.folder / "left.csv"
    text = "Bounces of May\r\nEmail;Reason\r\n{}@example.org\xa0;Rückläufer, 5 €\r\n"
    file.write_bytes(text.format("ann").encode("cp1252"))
    ended = rig.relay.run("suppress", "import", str(file))
    rig.equal("the exit code", ended.returncode, 65)
    rig.check("the line", f"{file}:3: not UTF-8" in ended.stderr, ended.stderr)
    rig.check("the remedy", "save the file as CSV in UTF-8" in ended.stderr, ended.stderr)
    rig.equal("the rows", rig.relay.command("suppress", "export").splitlines()[1:], [])

    encodings = ["utf-16", "utf-8", "utf-8-sig"]
    for encoding in encodings:
        file.write_bytes(text.format(encoding).encode(encoding))
        rig.relay.command("suppress", "import", str(file))
    rows = rig.relay.command("suppress", "export").splitlines()[1:]
    rig.equal("the addresses", {row.split("@")[0] for row in rows}, set(encodings))
    rig.check("the reasons", all("Rückläufer, 5 €" in row for row in rows), rows)
