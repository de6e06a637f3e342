"""Private instances of Dovecot 2.3 or 2.4, with only the auth service, and of slapd."""

import base64
import contextlib
import grp
import hashlib
import hmac
import json
import os
import pwd
import signal
import socket
import time
from pathlib import Path

from kit.system import LOOPBACK, PATIENCE_SECONDS, Daemon, free_port, is_listening, run, wait_for

TOKEN_KEY = b"the key that signs the tokens of this test"
SUFFIX = "dc=directory,dc=test"


def token(user: str, key: bytes = TOKEN_KEY, valid_seconds: int = 86_400, groups: str = "") -> str:
    """A JSON Web Token (RFC 7519) that Dovecot validates without a server."""
    def encoded(data: bytes) -> str:
        return base64.urlsafe_b64encode(data).decode().rstrip("=")

    now = int(time.time())
    claims = {"sub": user, "iat": now - 7_200, "nbf": now - 7_200, "exp": now + valid_seconds,
              "groups": groups}
    parts = ({"alg": "HS256", "typ": "JWT"}, claims)
    signed = ".".join(encoded(json.dumps(part).encode()) for part in parts)
    return f"{signed}.{encoded(hmac.digest(key, signed.encode(), hashlib.sha256))}"


class Dovecot:
    """Listens on a Unix socket and a TCP port. Add databases, then start it."""

    def __init__(self, folder: Path, mechanisms: str) -> None:
        folder.mkdir()
        self.folder = folder
        self.mechanisms = mechanisms
        self.port = free_port()
        self.unix = f"dovecot:{folder}/run/auth-client"
        self.inet = f"dovecot:inet:{LOOPBACK}:{self.port}"
        # Release 2.4 has renamed most settings, and refuses the old names.
        self.is_old = run(folder, "dovecot", "--version").startswith("2.3.")
        self.databases: list[str] = []
        self.runs: list[Daemon] = []

    def _add_old(self, driver: str, content: str, mechanisms: str) -> None:
        path = self.folder / driver
        path.write_text(content)
        self.databases.append(
            f"passdb {{\n driver = {driver}\n args = {path}\n mechanisms = {mechanisms}\n}}")

    def add_users(self, passwords: dict[str, str], fields: dict[str, str] | None = None) -> None:
        """`fields` has the extra fields of some users, such as nologin."""
        lines = [f"{user}:{{PLAIN}}{password}::::::{(fields or {}).get(user, '')}\n"
                 for user, password in passwords.items()]
        if self.is_old:
            self._add_old("passwd-file", "".join(lines), "plain login scram-sha-256 cram-md5")
            return
        path = self.folder / "passwd-file"
        path.write_text("".join(lines))
        self.databases.append(f"passdb passwd-file {{\n passwd_file_path = {path}\n}}")

    def add_directory(self, directory: "Directory") -> None:
        if self.is_old:
            self._add_old("ldap", f"uris = {directory.url}\nbase = {SUFFIX}\nauth_bind = yes\n"
                          "pass_filter = (uid=%u)\npass_attrs = uid=user\n", "plain login")
            return
        self.databases.append(
            f"passdb ldap {{\n ldap_uris = {directory.url}\n ldap_base = {SUFFIX}\n bind = yes\n"
            " filter = (uid=%{user})\n fields {\n user = %{ldap:uid}\n }\n}")

    def add_tokens(self) -> None:
        keys = self.folder / "keys/default/HS256"
        keys.mkdir(parents=True)
        (keys / "default").write_bytes(base64.b64encode(TOKEN_KEY))
        local = "introspection_mode = local\nusername_attribute = sub\n"
        if self.is_old:
            where = f"local_validation_key_dict = fs:posix:prefix={self.folder}/keys/\n"
            self._add_old("oauth2", local + where, "xoauth2 oauthbearer")
            return
        self.databases.append(
            f"oauth2 {{\n{local}oauth2_local_validation {{\n dict fs {{\n fs posix {{\n"
            f" prefix = {self.folder}/keys/\n }}\n }}\n }}\n}}")

    def _settings(self) -> str:
        user, group = pwd.getpwuid(os.getuid()).pw_name, grp.getgrgid(os.getgid()).gr_name
        # Dovecot refuses root as its login user, though no login process runs here.
        login_user = "nobody" if os.getuid() == 0 else user
        if self.is_old:
            first, listener = ["protocols = none"], f"inet_listener {{\n address = {LOOPBACK}"
            users = "userdb {\n driver = static\n}"
        else:
            first = ["dovecot_config_version = 2.4.0", "dovecot_storage_version = 2.4.0"]
            listener, users = f"inet_listener relay {{\n listen = {LOOPBACK}", "userdb static {\n}"
        return "\n".join([
            *first,
            f"base_dir = {self.folder}/run", f"state_dir = {self.folder}/state",
            "ssl = no", "log_path = /dev/stderr", "auth_verbose = yes",
            f"default_internal_user = {user}", f"default_internal_group = {group}",
            f"default_login_user = {login_user}", "auth_failure_delay = 0",
            f"auth_mechanisms = {self.mechanisms}",
            # Without this socket, failures do not delay the next attempts from an address.
            "service anvil {\n chroot =\n unix_listener anvil-auth-penalty {\n mode = 0\n }\n}",
            "service stats {\n chroot =\n}",
            "service auth {\n unix_listener auth-client {\n mode = 0600\n }",
            f" {listener}\n port = {self.port}\n }}\n}}",
            users, *self.databases, ""])

    def _greets(self) -> bool:
        self.runs[-1].find()
        address = (LOOPBACK, self.port)
        with (contextlib.suppress(OSError),
              socket.create_connection(address, PATIENCE_SECONDS) as probe):
            probe.sendall(f"VERSION\t1\t2\nCPID\t{os.getpid()}\n".encode())
            with probe.makefile("rb") as lines:
                return b"DONE\n" in lines
        return False

    def start(self) -> None:
        path = self.folder / "dovecot.conf"
        path.write_text(self._settings())
        self.runs.append(Daemon("setsid", "dovecot", "-F", "-c", str(path)))
        wait_for("Dovecot's greeting", self._greets)

    def stop(self) -> None:
        """Kills its process group, because the auth process outlives a master that ends."""
        if self.runs and self.runs[-1].process.poll() is None:
            os.killpg(self.runs[-1].process.pid, signal.SIGKILL)
            self.runs[-1].process.wait()
            wait_for("Dovecot's end", lambda: not is_listening(self.port))
            (self.folder / "run/master.pid").unlink(missing_ok=True)


class Directory:
    """An LDAP server with these users and passwords."""

    def __init__(self, folder: Path, passwords: dict[str, str]) -> None:
        folder.mkdir()
        port = free_port()
        self.url = f"ldap://{LOOPBACK}:{port}"
        (folder / "slapd.conf").write_text(
            "include /etc/ldap/schema/core.schema\ninclude /etc/ldap/schema/cosine.schema\n"
            "modulepath /usr/lib/ldap\nmoduleload back_mdb\n"
            f"database mdb\nsuffix {SUFFIX}\ndirectory {folder}\n")
        entries = [f"dn: {SUFFIX}\nobjectClass: domain\ndc: directory\n"]
        entries += [f"dn: uid={user},{SUFFIX}\nobjectClass: account\n"
                    f"objectClass: simpleSecurityObject\nuid: {user}\nuserPassword: {password}\n"
                    for user, password in passwords.items()]
        (folder / "users.ldif").write_text("\n".join(entries))
        run(folder, "slapadd", "-f", "slapd.conf", "-l", "users.ldif")
        self.daemon = Daemon("slapd", "-d", "none", "-f", f"{folder}/slapd.conf", "-h", self.url)
        self.daemon.wait_for_line("slapd starting")
        wait_for("slapd's port", lambda: is_listening(port))
