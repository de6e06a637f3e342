"""Applies each settings example of the guides to a tutorial's result, whose mail must still arrive.

Each example is undone before the next. The examples' next hosts and filters are replaced with
servers of the test, which need no login, TLS or proxy.
"""

import re
import socketserver
import sys
import threading
import tomllib

from kit.guide_examples import examples
from kit.milter import Milter
from kit.node import toml
from kit.system import wait_for
from tutorials.reader import PAGES, follow
from tutorials.world import INTERNET, SHARED, shell

SIGN_IN = "--tls --auth PLAIN --auth-user app --auth-password PASSWORD --from hello@example.com"
# The operator's machine, the client's machine, its options for swaks, and the recipient.
MAIL = {
    "QuickStart": ("mail", "mail", "-s 127.0.0.1:2525 --from me@example.com", "ann@inbox.test"),
    "InternetMail": ("mail", "mail", f"-s mail.example.com:587 {SIGN_IN}", "you@example.net"),
    "Cluster": ("a", "a", '-s smtp.example.com:587 --tls --auth PLAIN --auth-user "$id" '
                '--auth-password "$secret" --from hello@example.com', "you@example.net"),
    "Gateway": ("mx1", "outside", "-s mx1.example.com --from you@example.net", "ann@example.com"),
}
OUTGOING = ("QuickStart", "InternetMail", "Cluster")
# These texts identify examples. The first ones describe a new node, and not a change.
NEW_NODE = ("[cluster]", "seal_key")
OWN_FILE = ("[node]", "source = ", '/users"')
MEANT_TO_STOP = {
    '[[access]]\nto = ["!*@example.com"]': OUTGOING,
    "Send as shop.example": OUTGOING,
    "Ann has left": ("Gateway",),
    "proxy_protocol": ("Gateway",),
    'domains = ["*"]\nvia = "refuse"': tuple(MAIL),
    'auth = "dovecot': ("InternetMail", "Cluster"),
}
REDIRECTED = ("staging@example.com", "ann@mailbox.example")
# An example may be refused only for these reasons.
REFUSALS = ("no [[pool]] is named", "no [[listener]] has the address", "10.0.0.5",
            "example.com never uses this route")
# The cluster's tutorial has only submission listeners.
OWN_REFUSALS = {"Cluster": ("gets only incoming mail, and no listener gives it any",)}
TABLES = {"domains": "shop.example OK", "users": "ann@example.com OK", "senders": "spam.example OK",
          "virtual": "info@example.com bob@example.com", "transport": "shop.example discard:"}
DROP_IN = "posthouse.d/example.toml"


class Policy(socketserver.StreamRequestHandler):
    def handle(self):
        for line in self.rfile:
            if line == b"\n":
                self.wfile.write(b"action=DUNNO\n\n")


def with_stand_ins(text):
    if "[[filter]]" in text:
        socket = SHARED / ("policy" if '"policy"' in text else "milter")
        return re.sub(r'address = ".*"', f'address = "unix:{socket}"', text)
    if "[[route]]" in text or "[[pool]]" in text:
        hosts = (f'"smtp://host{number}.example.net"' for number in range(9))
        text = re.sub(r'"(smtps?|lmtp):[^"]*"', lambda _: next(hosts), text)
        text = re.sub(r"(?m)^(user|password|oauth|tls|certificate|key|prox)\w* = .*\n", "", text)
    if pool := re.search(r'(?m)^(?:pool|overflow) = "(.*)"', text):
        text += toml({"pool": [{"name": name, "addresses": [f"198.51.100.{10 + number}"]}
                               for number, name in enumerate(sorted({"default", pool[1]}))]})
    return text


class Trial:
    def __init__(self, program, page):
        self.page, self.world = page, follow(PAGES[page], program, with_sequel=False)
        operator, client, self.options, self.recipient = MAIL[page]
        self.operator, self.client = self.world.machine(operator), self.world.machine(client)
        self.folder, self.reload = "/etc/posthouse", "systemctl reload posthouse"
        if page == "QuickStart":
            self.folder = "$POSTHOUSE_DATA/etc"
            self.reload = "posthouse check config && kill -HUP $(pgrep -P 1 -n -x posthouse)"
            self.must("export POSTHOUSE_DATA=~/first-relay/data; mkdir mail/staging; "
                      "posthouse config adopt --yes")
        self.version = re.search(r"Version (\d+)", self.must("posthouse config show"))[1]
        for name, row in TABLES.items():
            self.must(f"echo {row} | posthouse table load {name} -")
        for number in (10, 11, 12, 20, 21, 30):
            shell(f"ip route add 198.51.100.{number} dev to-{operator}")
            self.must(f"ip address add 198.51.100.{number}/32 dev eth0")
        for name in ("mailbox.example", *(f"host{n}.example.net" for n in range(9))):
            self.world.dns.publish(f"{name}. A {INTERNET}")
        Milter("milter", path=SHARED / "milter").listen()
        policy = socketserver.ThreadingUnixStreamServer(str(SHARED / "policy"), Policy)
        threading.Thread(target=policy.serve_forever, daemon=True).start()
        shell(f"chmod 777 {SHARED}/milter {SHARED}/policy")

    def must(self, command):
        is_ok, output = self.operator.run(command)
        assert is_ok, f"{command}: {output}"
        return output

    def change_file(self, command):
        def count():
            return self.must("cat /root/log").count("settings reloaded")

        before = count()
        is_ok, output = self.operator.run(f"{command} {self.folder}/{DROP_IN} && ({self.reload})")
        if is_ok:
            wait_for("the reload", lambda: count() > before)
        return is_ok, output

    def apply(self, own, stored):
        path = SHARED / "example.toml"
        if own:
            path.write_text(own)
            is_ok, output = self.change_file(f"install -m 644 {path}")
            if not is_ok or not stored:
                return is_ok, output
        for table in tomllib.loads(own).get("table", []):
            lookup = f"posthouse table lookup {table['name']} $(cut -d' ' -f1 {table['file']})"
            wait_for("the table", lambda command=lookup: self.operator.run(command)[0])
        path.write_text(stored)
        return self.operator.run(f"posthouse config add {path}")

    def send(self, mark, text):
        recipients = [self.recipient, *(to for to in REDIRECTED if to in text)]
        options = self.options.replace("PASSWORD", self.world.password)
        mails = self.world.host.mails
        mails.clear()
        is_ok, output = self.client.run(f"swaks {options} --to {self.recipient} --body {mark}")
        assert is_ok, output
        wait_for("the tutorial's mail", lambda: any(
            to in mails and mark.encode() in mails[to].content
            or self.operator.run(f"grep -rqs {mark} mail/{to.split('@')[0]}")[0]
            for to in recipients))

    def run(self, mark, text):
        own, stored = "", with_stand_ins(text)
        if any(part in text for part in OWN_FILE):
            own, stored = text, ""
        elif "[[table]]" in text:
            tables = tomllib.loads(text)
            own, stored = toml({"table": tables.pop("table")}), toml(tables)
        is_ok, output = self.apply(own, stored)
        print(output, flush=True)
        reasons = (*REFUSALS, *OWN_REFUSALS.get(self.page, ()))
        assert is_ok or any(reason in output for reason in reasons)
        if not is_ok or not any(
                part in text and self.page in pages for part, pages in MEANT_TO_STOP.items()):
            self.send(mark, text)
        undone = self.must(f"posthouse config rollback {self.version} --yes --restore-access")
        self.version = re.findall(r"version (\d+)", undone)[-1]
        if own:
            assert self.change_file("rm")[0]


if __name__ == "__main__":
    trial = Trial(*sys.argv[1:])
    for index, (guide, example) in enumerate(examples(SHARED)):
        if not any(part in example for part in NEW_NODE):
            print(f"== {guide}\n{example}", flush=True)
            trial.run(f"example-{index}-end", example)
    trial.world.conclude({*trial.world.host.mails})
