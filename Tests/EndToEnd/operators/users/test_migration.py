"""Users who come from Dovecot keep their passwords, and a line that cannot work is named."""

import subprocess

from kit.node import Node
from kit.rig import Rig
from kit.system import need, run, wait_for, write_secret
from operators.users.test_users import code, start

PASSWORD = "correct-horse"


def dovecot_hash(rig: Rig, scheme: str) -> str:
    need({"doveadm": "dovecot-core"})
    return run(rig.folder, "doveadm", "-O", "pw", "-s", scheme, "-p", PASSWORD).strip()


def write_users(node: Node, hashes: dict[str, str]) -> str:
    text = "".join(f"{name}:{stored}\n" for name, stored in hashes.items())
    path = write_secret(node.path.with_suffix(".users"), text.encode())
    node.settings["relay"]["users"] = path
    return path


def test_hashes_of_other_programs(rig: Rig) -> None:
    sha, bcrypt = dovecot_hash(rig, "SHA512-CRYPT"), dovecot_hash(rig, "BLF-CRYPT")
    scram = dovecot_hash(rig, "SCRAM-SHA-256")
    unusable = {"clear": PASSWORD, "cut": scram[:70], "md5": dovecot_hash(rig, "MD5-CRYPT"),
                "barred": f"{sha}::::::nologin"}
    usable = {"sha": sha, "bcrypt": bcrypt, "htpasswd": bcrypt.removeprefix("{BLF-CRYPT}"),
              "fields": f"{scram}:1000:1000:Ann Lee:/home/ann::userdb_mail=maildir:~/Maildir"}
    path = write_users(rig.relay, unusable | usable)
    node, = start(rig, is_cluster=False)
    for name in [*unusable, *usable, "nobody"]:
        rig.equal(name, code(node, name, PASSWORD), 235 if name in usable else 535)
        rig.equal(f"a wrong password of {name}", code(node, name, "wrong"), 535)
    with rig.case("each line that cannot work is named"):
        ended = subprocess.run([rig.program, "check", "config", "--config", node.path],
                               capture_output=True, text=True, check=True)
        doctor = node.run("doctor").stdout
        for text in ended.stderr, doctor:
            rig.equal("the lines", [n for n in range(1, 9) if f"{path}:{n}:" in text], [1, 2, 3, 4])
            rig.check("no password", PASSWORD not in text)
        rig.equal("the warnings in the log", len(node.daemon.find(f'"file":"{path}"')), 4)
        listed = node.ask("user list")["users"]
        rig.equal("the list", {one["name"] for one in listed if "hash_fault" in one}, set(unusable))
    with rig.case("the same users work after their adoption"):
        adoption = node.command("config", "adopt", "--yes")
        rig.check("a warning", "new password: clear, cut" in adoption, adoption)
        wait_for("the adoption", lambda: len(node.get("/v1/users")["adopted"]) == len(listed))
        for name in unusable | usable:
            rig.equal(name, code(node, name, PASSWORD), 235 if name in usable else 535)
