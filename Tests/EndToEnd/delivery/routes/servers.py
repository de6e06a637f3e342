"""Real next hosts: a Postfix that demands a sign-in, and Dovecot's LMTP service. Both need root."""

import contextlib
import os
import pwd
import tempfile
from collections.abc import Iterator
from pathlib import Path

from kit.postfix import Postfix
from kit.system import LOOPBACK
from smtp.sign_in.dovecot import Dovecot


@contextlib.contextmanager
def smart_host(next_port: int, passwords: dict[str, str]) -> Iterator[int]:
    """Gives its port. It relays to `next_port`, and names the user in its Received field."""
    with tempfile.TemporaryDirectory(prefix="smart.") as folder:
        os.chmod(folder, 0o755)
        users, postfix = Dovecot(Path(folder) / "users", "plain"), Postfix(folder, next_port)
        users.add_users(passwords)
        with open(f"{postfix.config}/main.cf", "a") as settings:
            settings.write("smtpd_sasl_auth_enable = yes\nsmtpd_sasl_type = dovecot\n"
                           f"smtpd_sasl_path = inet:{LOOPBACK}:{users.port}\n"
                           "smtpd_sasl_authenticated_header = yes\n"
                           "smtpd_relay_restrictions = permit_sasl_authenticated, reject\n")
        try:
            users.start()
            postfix.start()
            yield postfix.port
        finally:
            postfix.stop()
            users.stop()


class Mailboxes(Dovecot):
    """Stores mail for these addresses, and refuses others."""

    def __init__(self, folder: Path, addresses: list[str]) -> None:
        super().__init__(folder, "plain")
        self.socket, self.homes = folder / "run/lmtp", folder / "homes"
        owner = pwd.getpwnam("nobody")
        self.homes.mkdir()
        os.chown(self.homes, owner.pw_uid, owner.pw_gid)
        self.add_users(dict.fromkeys(addresses, "unused"))
        (folder / "userdb").write_text("".join(
            f"{address}::{owner.pw_uid}:{owner.pw_gid}::{self.homes}/{address}::\n"
            for address in addresses))

    def _settings(self) -> str:
        text, users = super()._settings(), self.folder / "userdb"
        if self.is_old:
            text = text.replace("protocols = none", "protocols = lmtp")
            text = text.replace("driver = static", f"driver = passwd-file\n args = {users}")
            return text + "mail_location = maildir:~/Maildir\n"
        text = text.replace("userdb static {",
                            f"userdb passwd-file {{\n passwd_file_path = {users}")
        return text + "protocols = lmtp\nmail_driver = maildir\nmail_path = ~/Maildir\n"

    def mail(self, address: str) -> list[bytes]:
        return [path.read_bytes() for path in (self.homes / address).glob("Maildir/new/*")]
