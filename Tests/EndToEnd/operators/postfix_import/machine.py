"""Makes the namespaces look like a machine on which a Postfix configuration is at home."""

import os
import re
import shutil
import socket
from pathlib import Path

from kit.certificates import PUBLIC_CA, Certificate
from kit.system import run

CONFIG = Path("/etc/postfix")
ADDRESS, GATEWAY = "192.168.77.10", "192.168.77.1"
HOSTNAME = "relay.site.example"
# What either server writes to. The machine's own folders stay as they are.
PRIVATE = ("/var/spool", "/var/lib", "/var/mail", "/var/log", "/run")
# They describe Debian's Postfix, not the relay.
INSTALLED = ("dynamicmaps.cf*", "postfix-files*", "postfix-script", "post-install")
BUNDLES = ("/etc/ssl/certs/ca-certificates.crt", "/etc/pki/tls/certs/ca-bundle.crt")


def call(*command: str) -> str:
    return run(Path("/"), *command)


def write(path: str | Path, content: bytes) -> None:
    Path(path).parent.mkdir(parents=True, exist_ok=True)
    Path(path).unlink(missing_ok=True)
    Path(path).write_bytes(content)


def parameter(name: str) -> str:
    return call("postconf", "-xh", name).strip()


def stated() -> str:
    """The lines of main.cf and the options of master.cf, expanded."""
    return call("postconf", "-nx") + "\n" + call("postconf", "-Px") + "\n"


def set_up(folder: Path) -> None:
    call("ip", "link", "set", "lo", "up")
    for path in PRIVATE:
        call("mount", "-t", "tmpfs", "-o", "mode=755", "private", path)
    for path in ("/run/etc", "/run/work", "/var/spool/postfix", "/var/lib/postfix"):
        Path(path).mkdir()
    shutil.chown("/var/lib/postfix", "postfix")
    Path("/var/mail").chmod(0o1777)
    call("mount", "-t", "overlay", "-o", "lowerdir=/etc,upperdir=/run/etc,workdir=/run/work",
         "private", "/etc")
    call("mount", "-t", "tmpfs", "private", "/etc/ssl/certs")
    socket.sethostname(HOSTNAME)
    for path, text in {
        "hosts": "127.0.0.1 localhost\n",
        "resolv.conf": f"nameserver {GATEWAY}\noptions ndots:0\n",
        "nsswitch.conf": "passwd: files\ngroup: files\nhosts: files dns\n",
        "mailname": f"{HOSTNAME}\n", "aliases": "postmaster: root\n",
    }.items():
        write(f"/etc/{path}", text.encode())
    shutil.copy("/usr/share/postfix/master.cf.dist", CONFIG / "master.cf")
    shutil.copytree(folder, CONFIG, ignore=shutil.ignore_patterns("etc", *INSTALLED),
                    dirs_exist_ok=True)
    if (folder / "etc").is_dir():
        shutil.copytree(folder / "etc", "/etc", dirs_exist_ok=True)
    for path in (CONFIG / "main.cf", CONFIG / "master.cf"):
        # postconf appends to the last line, even if that has no end.
        path.write_bytes(path.read_bytes() + b"\n")
    age_files()
    add_certificates()


def age_files() -> None:
    """Postfix waits while they are fresh."""
    for name in ("main.cf", "master.cf"):
        os.utime(CONFIG / name, (0, 0))


def add_certificates() -> None:
    for path in BUNDLES:
        write(path, PUBLIC_CA.chain)
    call("openssl", "rehash", "/etc/ssl/certs")
    pem = Certificate(HOSTNAME, PUBLIC_CA).pem()
    for line in re.findall(r"_tls_\w*(?:cert|key|chain)_files? = (.*)", stated()):
        for path in re.findall(r"/etc/[^\s,]+", line):
            write(path, pem)
    for path in re.findall(r"_tls_CAfile = (/etc/\S+)", stated()):
        if not Path(path).exists():
            write(path, PUBLIC_CA.chain)


def tables() -> list[tuple[str, Path]]:
    """The type and path of each file that a parameter names as a table or a list."""
    text = stated() + "alias_maps = " + parameter("alias_maps")
    lines = [line for line in text.splitlines() if not re.match(r"\S*_(files?|CA\w+) =", line)]
    found = re.findall(r"(?:(\w+):)?(/etc/[^\s,]+)", "\n".join(lines))
    return sorted({(kind, Path(path)) for kind, path in found if Path(path).is_file()})


def texts() -> str:
    """All that may name a client, an address or a next host."""
    paths = [path for _, path in tables()] + list(CONFIG.glob("probes"))
    lines = [line for line in stated().splitlines()
             if not re.match(r"\S*(_tls_|tls_|_command|_directory|_path|_file|_milters)", line)]
    for path in paths:
        lines += path.read_text(errors="replace").splitlines()
    return "\n".join(line for line in lines if not line.lstrip().startswith("#"))


def ports() -> set[int]:
    """On which a next host may be called."""
    named = {int(port) for port in re.findall(r":(\d{2,5})\b", texts())}
    return {24, 25, 465, 587} | {port for port in named if port < 65_536}
