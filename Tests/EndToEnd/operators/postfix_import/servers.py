"""The two servers, each in turn on the ports of the configuration."""

import json
import re
import subprocess
from pathlib import Path

from kit.http_client import request
from kit.system import LOOPBACK, PATIENCE_SECONDS, Daemon, Failure, wait_for
from operators.postfix_import.machine import age_files, call, parameter, tables
from operators.postfix_import.world import AUTH_PORT

ADMIN = f"{LOOPBACK}:12346"
MASTER = "/usr/lib/postfix/sbin/master"
LOG = Path("/var/log/postfix.log")
# Set after the import. They fit a configuration to Debian, take out its delays, and keep it from
# running programs or writing outside the private folders.
SET = f"""maillog_file={LOG} maillog_file_prefixes=/var/log smtpd_error_sleep_time=0 in_flow_delay=0
    smtpd_client_connection_rate_limit=0 smtpd_client_new_tls_session_rate_limit=0
    smtpd_client_auth_rate_limit=0 smtpd_client_message_rate_limit=0
    smtpd_client_recipient_rate_limit=0 default_destination_rate_delay=0
    smtp_destination_rate_delay=0 allow_mail_to_commands= allow_mail_to_files= mailbox_command=
    mailbox_command_maps= home_mailbox= mail_spool_directory=/var/mail mailbox_size_limit=0
    virtual_mailbox_limit=0 smtpd_sasl_type=dovecot smtpd_sasl_path=inet:{LOOPBACK}:{AUTH_PORT}"""
UNSET = """command_directory daemon_directory data_directory html_directory manpage_directory
    meta_directory queue_directory readme_directory sample_directory shlib_directory sendmail_path
    mailq_path newaliases_path mail_owner setgid_group debugger_command smtpd_tls_dh1024_param_file
    smtpd_tls_dh512_param_file"""
PROGRAMS = ("pipe", "spawn", "virtual")
POSTLOG = "postlog unix-dgram n - n - 1 postlogd"
HELPERS = ("proxymap unix - - n - - proxymap", "anvil unix - - n - 1 anvil",
           "scache unix - - n - 1 scache", "tlsmgr unix - - n 1000? 1 tlsmgr",
           "rewrite unix - - n - - trivial-rewrite", "cleanup unix n - n - 0 cleanup",
           "qmgr unix n - n 300 1 qmgr", "bounce unix - - n - 0 bounce",
           "defer unix - - n - 0 bounce", "trace unix - - n - 0 bounce")
USUAL_RESTRICTIONS = "permit_mynetworks,permit_sasl_authenticated,defer_unauth_destination"


class Postfix:
    def __enter__(self) -> None:
        aliases = parameter("alias_maps")
        indexed = [f"{kind}:{path}" for kind, path in tables() if kind in ("hash", "btree", "lmdb")]
        services = [line.split() for line in call("postconf", "-M").splitlines()]
        fields = [f"{s[0]}/{s[1]}/command=discard" for s in services if s[7] in PROGRAMS]
        missing = [f"{line.split()[0]}/{line.split()[1]}={line}" for line in HELPERS
                   if line.split()[0] not in {service[0] for service in services}]
        # Before version 3.3, this was the default at every compatibility level.
        has_gate = parameter("smtpd_relay_restrictions") or re.search(
            r"_unauth_destination|\b(reject|defer)\b", parameter("smtpd_recipient_restrictions"))
        usual = [] if has_gate else [f"smtpd_relay_restrictions={USUAL_RESTRICTIONS}"]
        for words in (["-e", *SET.split(), *usual], ["-X", *UNSET.split()],
                      ["-F", "*/*/chroot=n", *fields],
                      ["-Me", f"postlog/unix-dgram={POSTLOG}", *missing],
                      ["-PX", "*/*/smtpd_sasl_type", "*/*/smtpd_sasl_path"]):
            call("postconf", *words)
            age_files()
        for table in indexed:
            call("postalias" if table in aliases else "postmap", table)
        call("postfix", "post-install", "create-missing")
        # It returns when its ports are open.
        if subprocess.run([MASTER, "-w"], check=False).returncode:
            raise Failure(f"Postfix did not start: {LOG.read_text() if LOG.exists() else ''}")

    def __exit__(self, *_: object) -> None:
        call("kill", Path("/var/spool/postfix/pid/master.pid").read_text().strip())
        wait_for("the end of Postfix",
                 lambda: not re.search('"master"|"smtpd"', call("ss", "-ltnp"))
                 and subprocess.run([MASTER, "-t"], check=False).returncode == 0)
        if faults := re.findall(r"fatal: .*", LOG.read_text() if LOG.exists() else ""):
            raise Failure(f"Postfix cannot run this configuration: {faults[0]}")

    @staticmethod
    def settle() -> None:
        def is_idle() -> bool:
            # A message moves from incoming to active, and a forwarded one back.
            return not any(path.is_file() for name in ("incoming", "active", "incoming", "active")
                           for path in Path("/var/spool/postfix", name).rglob("*"))

        wait_for("the queue of Postfix", is_idle)

    @staticmethod
    def mailboxes() -> list[tuple[str, bytes]]:
        return [(path.name, path.read_bytes()) for path in Path("/var/mail").iterdir()
                if path.is_file()]


class Posthouse:
    """Imports at once, while the configuration is still as it was given."""

    def __init__(self, program: str) -> None:
        ended = subprocess.run([program, "import", "postfix", "-o", "json"], capture_output=True,
                               text=True, check=False)
        if ended.returncode != 0:
            raise Failure(f"import postfix: exit code {ended.returncode}: {ended.stderr}")
        document = json.loads(ended.stdout)
        self.program, self.notes, self.settings = program, document["notes"], document["settings"]

    def __enter__(self) -> None:
        text = re.sub(r'(?m)^auth = "dovecot:.*\n', "", self.settings)
        # Both servers get their users from the same place.
        if text != self.settings or any("user add" in note["text"] for note in self.notes):
            auth = f'auth = "dovecot:inet:{LOOPBACK}:{AUTH_PORT}"'
            text = text.replace("[relay]\n", f"[relay]\n{auth}\n")
        text = text.replace("[node]\n", "[node]\nloops = 3\n")
        text += f'\n[dns]\ndnssec = false\n[admin]\nlisten = "{ADMIN}"\n'
        # The probes need not keep to any rate.
        text = re.sub(r'(?m)^rate = .*', 'rate = "1000/s"', text)
        text += '[[provider]]\nname = "microsoft365-smtp"\nrate = "1000/s"\n'
        Path("/run/posthouse.toml").write_text(text)
        self.daemon = Daemon(self.program, "serve", "--config", "/run/posthouse.toml")
        wait_for("the start of Posthouse", lambda: "ready" in self.daemon.find("ready"))

    def __exit__(self, *_: object) -> None:
        self.daemon.process.terminate()
        self.daemon.process.wait(PATIENCE_SECONDS)
        if crash := self.daemon.crash():
            raise Failure(f"Posthouse {crash}")

    def settle(self) -> None:
        def is_idle() -> bool:
            self.daemon.check_running()
            return not any(request(ADMIN, f"/v1/queue?state={state}&limit=1", None, {}, None)
                           .json["messages"] for state in ("due", "leased", "due", "leased"))

        wait_for("the queue of Posthouse", is_idle)

    @staticmethod
    def reasons() -> list[str]:
        """Why mail waits."""
        page = request(ADMIN, "/v1/queue?state=deferred&limit=100", None, {}, None).json
        return sorted({delivery["last_reply"] or "" for message in page["messages"]
                       for delivery in message["deliveries"]})

    @staticmethod
    def mailboxes() -> list[tuple[str, bytes]]:
        return [(path.parts[-3], path.read_bytes())
                for path in Path("/var/mail/maildirs").glob("*/new/*")]
