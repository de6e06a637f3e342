"""Who may do what without a key, as Docs/Guides/Console.md#without-an-api-key describes it."""

import json
import os
import pwd
import re
import subprocess
from pathlib import Path

import pytest

from kit.http_client import request
from kit.messages import MESSAGE, SENDER
from kit.node import Node
from kit.rig import Rig
from kit.system import (
    LOOPBACK,
    PATIENCE_SECONDS,
    ROOT,
    Daemon,
    free_port,
    is_listening,
    need,
    wait_for,
    write_secret,
)

pytestmark = pytest.mark.skipif(os.geteuid() != 0, reason="acting as another user needs root")

NOBODY = pwd.getpwnam("nobody")
SIGNS = ("Forwarded", "Via", "X-Real-IP", "X-Forwarded-For", "X-Forwarded-Proto",
         "X-Forwarded-Host", "CF-Connecting-IP")


def bearer(node: Node, name: str = "app", role: str = "operate") -> dict[str, str]:
    token = node.ask(f"key create {name} --role {role}")["token"]
    return {"Authorization": f"Bearer {token}"}


def letter(to: str) -> dict[str, str]:
    return {"from": SENDER, "to": to, "text": "Hi."}


def curl(url: str, *options: str, user: int = NOBODY.pw_uid) -> tuple[int, str]:
    """The status and the body."""
    need({"curl": "curl"})
    ended = subprocess.run(["curl", "-sS", "-w", "%{http_code}", *options, url], user=user, env={},
                           cwd="/", capture_output=True, text=True, timeout=PATIENCE_SECONDS)
    return int(ended.stdout[-3:]), ended.stdout[:-3]


def send(rig: Rig, *options: str, user: int = NOBODY.pw_uid) -> list[int]:
    """The statuses for JSON, for a whole message and for a batch. Accepted mail must arrive."""
    one, whole, batch = (rig.recipient() for _ in range(3))
    statuses = []
    for to, path, kind, body in (
            (one, "", "application/json", json.dumps(letter(one))),
            (whole, f"?from={SENDER}&to={whole}", "message/rfc822", MESSAGE.decode()),
            (batch, "/batch", "application/json", json.dumps({"messages": [letter(batch)]}))):
        status, _ = curl(f"{rig.relay.url}/v1/messages{path}", "-H", f"Content-Type: {kind}",
                         "--data-binary", body, *options, user=user)
        statuses.append(202 if status in (200, 202) else status)
        if statuses[-1] == 202:
            rig.arrived(to)
    return statuses


def add_sso(rig: Rig) -> None:
    rig.relay.settings["sso"] = {
        "proxies": [f"{LOOPBACK}/32"], "roles": {"staff": "read"},
        "secret_file": write_secret(rig.folder / "sso.secret", b"s" * 64)}


def test_signs_of_a_proxy(rig: Rig) -> None:
    """Even root has no rights, and even while the relay has no key."""
    rig.start()
    for name in SIGNS:
        with rig.case(name):
            rig.equal("sending", send(rig, "-H", f"{name}: a", user=0), [401] * 3)
            for path in ("/metrics", "/v1/whoami", "/v1/queue"):
                rig.refused(rig.relay.request(path, headers={name: "a"}), 401, "through a proxy")
            rig.equal("a health check", rig.relay.request("/livez", None, {name: "a"}).status, 200)


@pytest.mark.parametrize("cause", ["key", "sso"])
def test_ordinary_user(rig: Rig, cause: str) -> None:
    node = rig.relay
    rig.start()
    rig.customer()
    rig.equal("while only an account has a key", send(rig), [202] * 3)
    if cause == "key":
        bearer(node, "first", "metrics")
    else:
        add_sso(rig)
        node.reload()
    rig.equal("without a key", send(rig), [401] * 3)
    rig.equal("with a dummy token", send(rig, "-H", "Authorization: Bearer x"), [401] * 3)
    rig.equal("the command's endpoint", curl(f"{node.url}/v1/send", "-d", "{}")[0], 401)
    wait_for("the log", lambda: node.logged("an HTTP request is refused", "without a key"))
    rig.equal("the permissions", json.loads(curl(f"{node.url}/v1/whoami")[1])["permissions"],
              ["open", "page", "identify", "metrics"])
    for path in ("/metrics", "/livez", "/readyz"):
        rig.equal(path, curl(node.url + path)[0], 200)
    rig.equal("root", send(rig, user=0), [202] * 3)
    rig.equal("the socket", send(rig, "--unix-socket", f"{node.data}/admin.sock", user=0),
              [202] * 3)
    key = bearer(node)["Authorization"]
    rig.equal("with a key", send(rig, "-H", f"Authorization: {key}"), [202] * 3)
    if cause == "key":
        for name in ("first", "app"):
            node.command("key", "revoke", name)
        rig.equal("after the revocation of all keys", send(rig), [401] * 3)


def start_nginx(rig: Rig) -> tuple[str, str]:
    """Returns the addresses of a site with the guide's location, and of a bare `proxy_pass`."""
    need({"nginx": "nginx"})
    [location] = re.findall(r"```nginx\n(.*?)```", (ROOT / "Docs/Guides/Console.md").read_text(),
                            re.S)
    location = location.replace("127.0.0.1:8680", rig.relay.admin)
    (rig.folder / "proxy_params").symlink_to("/etc/nginx/proxy_params")
    port, bare_port = free_port(), free_port()
    folders = "".join(f"{kind}_temp_path nginx-{kind};"
                      for kind in ("client_body", "proxy", "fastcgi", "uwsgi", "scgi"))
    (rig.folder / "nginx.conf").write_text(f"""
        user nobody nogroup; daemon off; pid nginx.pid; error_log stderr; events {{}}
        http {{ access_log off; {folders}
            server {{ listen {LOOPBACK}:{port}; {location} }}
            server {{ listen {LOOPBACK}:{bare_port};
                location /mail/ {{ proxy_pass {rig.relay.url}/; }} }} }}""")
    nginx = Daemon("nginx", "-e", "stderr", "-p", str(rig.folder), "-c", "nginx.conf")
    # Only SIGTERM lets the master end its workers.
    rig.callback(nginx.process.wait, PATIENCE_SECONDS)
    rig.callback(nginx.process.terminate)
    wait_for("nginx's port", lambda: nginx.check_running() or is_listening(bare_port))
    return f"{LOOPBACK}:{port}", f"{LOOPBACK}:{bare_port}"


def test_nginx(rig: Rig) -> None:
    rig.start()
    key = bearer(rig.relay)
    site, bare = start_nginx(rig)
    for name, address in (("the guide's location", site), ("a bare proxy_pass", bare)):
        with rig.case(name):
            rig.check("the console", "<html" in request(address, "/mail/").text)
            rig.equal("a health check", request(address, "/mail/readyz").status, 200)
            rig.refused(request(address, "/mail/v1/messages", letter(rig.recipient())), 401, "key")
            rig.check("no queue", request(address, "/mail/v1/queue").status in (401, 403))
            to = rig.recipient()
            rig.equal("a key", request(address, "/mail/v1/messages", letter(to), key).status, 202)
            rig.arrived(to)
    rig.equal("the metrics", request(site, "/mail/metrics").status, 401)


def test_relays_own_user(rig: Rig) -> None:
    """The node runs as nobody, who needs no key."""
    node = rig.relay
    rig.folder.chmod(0o755)
    node.data.mkdir(0o700)
    os.chown(node.data, NOBODY.pw_uid, NOBODY.pw_gid)
    node.launcher = ["setpriv", f"--reuid={NOBODY.pw_uid}", f"--regid={NOBODY.pw_gid}",
                     "--clear-groups", "--pdeathsig=KILL"]
    # That user may not enter the program's folder.
    copy = rig.folder / "posthouse"
    copy.write_bytes(Path(rig.program).read_bytes())
    copy.chmod(0o755)
    node.program = str(copy)
    node.start()
    bearer(node)
    rig.equal("the port", send(rig), [202] * 3)
    rig.equal("the socket", send(rig, "--unix-socket", f"{node.data}/admin.sock"), [202] * 3)
