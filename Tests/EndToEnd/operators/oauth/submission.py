"""Dovecot's submission service, 2.3 or 2.4: it has tokens checked, and passes mail to a port."""

import grp
import os
import pwd
import shutil
import signal
import tempfile
from pathlib import Path

from kit.certificates import Certificate
from kit.system import LOOPBACK, Daemon, free_port, is_listening, run, wait_for


class Submission:
    """Listens at once, with STARTTLS."""

    def __init__(self, certificate: Certificate, provider_port: int, next_port: int) -> None:
        # Its processes may run as another user, who cannot enter the rig's folder.
        self.folder = Path(tempfile.mkdtemp(prefix="submission."))
        self.folder.chmod(0o755)
        (self.folder / "home").mkdir()
        (self.folder / "home").chmod(0o777)
        (self.folder / "tls.pem").write_bytes(certificate.pem())
        self.port = free_port()
        path = self.folder / "dovecot.conf"
        path.write_text(self._settings(provider_port, next_port))
        self.daemon = Daemon("setsid", "dovecot", "-F", "-c", str(path))
        wait_for("Dovecot's port", lambda: self.daemon.find("starting up")
                 and is_listening(self.port))

    def _settings(self, provider_port: int, next_port: int) -> str:
        # Dovecot runs neither logins nor mail processes as root.
        account = pwd.getpwnam("nobody") if os.getuid() == 0 else pwd.getpwuid(os.getuid())
        user, group = account.pw_name, grp.getgrgid(account.pw_gid).gr_name
        tokens = (f"introspection_url = http://{LOOPBACK}:{provider_port}/introspect\n"
                  "introspection_mode = post\nusername_attribute = username\n"
                  "active_attribute = active\nactive_value = true\n")
        home, pem = self.folder / "home", self.folder / "tls.pem"
        if run(self.folder, "dovecot", "--version").startswith("2.3."):
            (self.folder / "oauth2").write_text(tokens)
            own = [f"ssl_cert = <{pem}", f"ssl_key = <{pem}", f"mail_location = maildir:{home}",
                   f"passdb {{\n driver = oauth2\n args = {self.folder}/oauth2\n}}",
                   "userdb {\n driver = static\n}"]
        else:
            own = ["dovecot_config_version = 2.4.0", "dovecot_storage_version = 2.4.0",
                   f"ssl_server_cert_file = {pem}", f"ssl_server_key_file = {pem}",
                   "mail_driver = maildir", f"mail_path = {home}", f"oauth2 {{\n{tokens}}}",
                   "userdb static {\n allow_all_users = yes\n}",
                   # It would listen on port 465 too.
                   "service submission-login {\n inet_listener submissions {\n port = 0\n }\n}"]
        return "\n".join([
            *own, "protocols = submission", f"listen = {LOOPBACK}", "hostname = smart.test",
            f"base_dir = {self.folder}/run", f"state_dir = {self.folder}/state",
            "log_path = /dev/stderr", "auth_verbose = yes", "auth_failure_delay = 0",
            "auth_mechanisms = xoauth2", f"mail_uid = {user}", f"mail_gid = {group}",
            f"mail_home = {home}", "first_valid_uid = 1", "mail_max_userip_connections = 100",
            f"default_internal_user = {user}", f"default_internal_group = {group}",
            f"default_login_user = {user}",
            f"submission_relay_host = {LOOPBACK}", f"submission_relay_port = {next_port}",
            # Without this socket, failures do not delay the next attempts from an address.
            "service anvil {\n chroot =\n unix_listener anvil-auth-penalty {\n mode = 0\n }\n}",
            "service stats {\n chroot =\n}",
            "service submission-login {\n chroot =\n"
            f" inet_listener submission {{\n port = {self.port}\n }}\n}}", ""])

    def close(self) -> None:
        """Kills its process group, because other processes outlive a master that ends."""
        if self.daemon.process.poll() is None:
            os.killpg(self.daemon.process.pid, signal.SIGKILL)
            self.daemon.process.wait()
        shutil.rmtree(self.folder, ignore_errors=True)
