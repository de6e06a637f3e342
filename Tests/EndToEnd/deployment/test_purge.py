"""A purge of the package spares mailboxes. The script `packages` tries the rest with apt."""

import re
import subprocess
import tomllib
from pathlib import Path

from kit.rig import Rig
from kit.system import PATIENCE_SECONDS, ROOT, run

SCRIPTS = ROOT / "Deploy/deb/posthouse"


def purge(root: Path) -> None:
    """Runs the package's postrm, with all its paths moved below `root`."""
    script = re.sub(r"(?<=\s)/(?=(etc|var|run)/)", f"{root}/", (SCRIPTS / "postrm").read_text())
    assert set(re.findall(rf"\s(?!{root})/\w+", script)) == set(), "a path of this machine"
    script = script.replace("deb-systemd-helper", "true")
    subprocess.run(["sh", "-c", script, "postrm", "purge"], check=True, timeout=PATIENCE_SECONDS)


def create(root: Path, *names: str) -> None:
    """A name that ends with a slash is a folder."""
    for name in names:
        (root / name if name.endswith("/") else (root / name).parent).mkdir(
            parents=True, exist_ok=True)
        (root / name).touch()


def leaves(root: Path) -> set[str]:
    return {f"{path.relative_to(root)}{'/' * path.is_dir()}" for path in root.rglob("*")
            if not path.is_dir() or not any(path.iterdir())}


def test_purge(tmp_path: Path) -> None:
    others = ("etc/posthouse/posthouse.d/a.toml", "var/lib/posthouse/seal.key",
              "etc/posthouse/dkim/new/a.key", "etc/posthouse/dkim/live.key",
              "var/lib/posthouse/.hidden", "var/lib/posthouse/bodies/00/1",
              "var/spool/posthouse/drop/a.mail", "var/spool/posthouse/drop/decoy/new/1")
    create(tmp_path, *others, "var/mail/maildirs/")
    purge(tmp_path)
    assert leaves(tmp_path) == {"etc/", "var/lib/", "var/spool/", "var/mail/"}
    mailboxes = {"var/lib/posthouse/mail/ann/new/1", "var/lib/posthouse/mail/ann/tmp/",
                 "var/lib/posthouse/mail/ann/dovecot-uidlist", "var/mail/maildirs/bob/new/1",
                 "var/lib/posthouse/our boxes/a.test/jo/cur/1", "var/spool/posthouse/inbox/new/1"}
    create(tmp_path, *others, *mailboxes)
    (tmp_path / "var/lib/posthouse/link").symlink_to(tmp_path / "var/mail")
    purge(tmp_path)
    assert leaves(tmp_path) == mailboxes | {"etc/"}


def test_imported_mailboxes(rig: Rig) -> None:
    """The package creates their folder for the relay's user, and the unit may write to it."""
    (rig.folder / "master.cf").write_text("smtp inet n - n - - smtpd\n")
    (rig.folder / "main.cf").write_text("myhostname = relay.test\n")
    routes = tomllib.loads(run(rig.folder, rig.program, "import", "postfix", "."))["route"]
    [folder] = {Path(route["via"].removeprefix("maildir:")).parent
                for route in routes if route["via"].startswith("maildir:")}
    rig.check(f"postinst to create {folder}",
              f"folder posthouse 700 {folder} " in (SCRIPTS / "postinst").read_text())
    unit = (ROOT / "Deploy/systemd/posthouse.service").read_text()
    [writable] = re.findall(r"(?m)^ReadWritePaths=(.*)", unit)
    rig.check(f"the unit to permit {folder}", f"-{folder.parent}" in writable.split(), writable)
