"""After growth.py: all nodes are replaced one by one, while an application sends mail.

The new machines get the package and a join token, and nothing else.
"""

import itertools
import json
import smtplib
import ssl
import threading

import dkim

from kit.node import AMBIENT_LABELS
from kit.system import Failure, wait_for
from tutorials.growth import DIRECT_PORT
from tutorials.world import ADDRESSES, World

# Each new node, and the old one that then leaves.
STEPS = (("e", "a"), ("f", "b"), ("g", "c"), ("", "d"))
CLIENTS = 2
PAUSE_SECONDS = 0.05
# Accepted by each new node before the next step.
MESSAGES_MIN = 5


class Application:
    """Signs in at the nodes in turn. It tries again after a temporary refusal, as clients do."""

    def __init__(self, logins: list[tuple[str, str]], authority: str) -> None:
        self.logins, self.nodes = logins, ["a", "b", "c", "d"]
        self.tls = ssl.create_default_context(cadata=authority)
        # Every node must show the one certificate, but is reached by its address.
        self.tls.check_hostname = False
        self.numbers = itertools.count()
        # The node that has accepted each recipient.
        self.accepted: dict[str, str] = {}
        # The recipients whose session broke off, so that their mail may have been accepted.
        self.in_doubt: set[str] = set()
        self.faults: list[str] = []
        self.retries = 0
        self.ended = threading.Event()
        self.threads = [threading.Thread(target=self.work, daemon=True) for _ in range(CLIENTS)]
        for thread in self.threads:
            thread.start()

    def work(self) -> None:
        while not self.ended.wait(PAUSE_SECONDS):
            number, nodes = next(self.numbers), self.nodes
            node, recipient = nodes[number % len(nodes)], f"m{number}@example.net"
            try:
                self.send(node, self.logins[number // len(nodes) % len(self.logins)], recipient)
            except (ssl.SSLCertVerificationError, smtplib.SMTPNotSupportedError) as error:
                self.faults.append(f"{node}: {error!r}")
            except smtplib.SMTPResponseException as error:
                self.refused(node, error.smtp_code, error)
            except smtplib.SMTPRecipientsRefused as error:
                self.refused(node, error.recipients[recipient][0], error)
            except OSError:
                self.in_doubt.add(recipient)
                self.retries += 1

    def refused(self, node: str, code: int, error: Exception) -> None:
        if code >= 500:
            self.faults.append(f"{node}: {error!r}")
        self.retries += 1

    def send(self, node: str, login: tuple[str, str], recipient: str) -> None:
        with smtplib.SMTP(ADDRESSES[node], DIRECT_PORT, "client.example.com", timeout=60) as client:
            client.starttls(context=self.tls)
            client.login(*login)
            client.sendmail("app@example.com", [recipient],
                            f"From: app@example.com\r\nTo: {recipient}\r\n\r\nHello.\r\n")
            self.accepted[recipient] = node

    def wait_for_mail_through(self, node: str) -> None:
        def count() -> int:
            return list(self.accepted.values()).count(node)

        goal = count() + MESSAGES_MIN
        wait_for(f"mail through {node}", lambda: self.faults or count() >= goal)

    def stop(self) -> None:
        self.ended.set()
        for thread in self.threads:
            thread.join()


def must(world: World, name: str, command: str) -> str:
    is_ok, output = world.machine(name).run(command)
    if not is_ok:
        raise Failure(f"on {name}: {command}\n{output}\nlog:\n{world.machine(name).log()}")
    return output.strip()


def wait_until_healthy(world: World, name: str) -> None:
    must(world, name, "posthouse cluster health --wait 100s")


def replace(world: World, application: Application, new: str, old: str) -> None:
    # The token comes from the newest node, which has had the authority only from the cluster.
    issuer = application.nodes[-1]
    if new:
        must(world, new, "install-package")
        must(world, issuer, f"posthouse token create >t && scp t {ADDRESSES[new]}:join.token")
        must(world, new, f"posthouse join {ADDRESSES[issuer]} --join-token-file join.token")
        application.nodes = [*application.nodes, new]
        wait_until_healthy(world, new)
        application.wait_for_mail_through(new)
    newest = application.nodes[-1]
    must(world, newest, f"posthouse cluster remove {old}")
    application.nodes = [node for node in application.nodes if node != old]
    must(world, old, "systemctl stop posthouse; rm -r /var/lib/posthouse /etc/posthouse")
    wait_until_healthy(world, newest)


def run(world: World) -> None:
    # With a fast program, the application sends more than a user's default of 1,000 messages.
    must(world, "a", "posthouse config set relay.max_messages_per_user_per_hour 100000")
    _, key, secret = must(world, "a", "cat /root/secrets/website.token").split("_", 2)
    application = Application([("app", world.password), (key, secret)], world.ca.root)
    application.wait_for_mail_through("d")
    for new, old in STEPS:
        replace(world, application, new, old)
    application.wait_for_mail_through("e")
    application.stop()
    if application.faults:
        raise Failure(f"refused for good: {application.faults[:5]}")
    world.host.wait_for(application.accepted)
    world.host.expected |= application.in_doubt
    unsigned = [mail.recipients for mail in world.host.arrivals
                if not dkim.verify(mail.content, dnsfunc=world.text_record)]
    if unsigned:
        raise Failure(f"{len(unsigned)} messages without a valid signature: {unsigned[:5]}")
    status = json.loads(must(world, "g", "posthouse cluster status -o json"))
    if notes := [note for note in status["notes"] if note["label"] not in AMBIENT_LABELS]:
        raise Failure(f"the status has notes: {notes}")
    # The keys and the authority have outlived the nodes that made them.
    must(world, "desk", f"log-in https://{ADDRESSES['g']}:8680 {ADDRESSES['b']} anna.key && "
                        "posthouse queue list")
    # The default file of users would not count.
    for name, user in (("g", "app"), ("g", "new"), ("desk", "app")):
        must(world, name, f"posthouse user add {user} <<<x 2>&1 | grep 'add --cluster'")
    twice = sum(world.host.copies[recipient] > 1 for recipient in application.accepted)
    print(f"replacement: {len(application.accepted)} messages accepted, none lost or unsigned, "
          f"{twice} arrived twice, {application.retries} attempts were refused for the moment")
