"""After the cluster's tutorial: monitoring, a colleague, a fourth node, and the leader's death.

The cluster also gets what commands create, beside what its file declares: an SMTP user, the
operator's own DKIM key, and a network that may send without a password.
"""

import json
import re
import smtplib
import ssl

from kit.system import wait_for
from tutorials.reader import run_block
from tutorials.world import ADDRESSES, PUBLIC_ADDRESS, SMART_HOST_LOGIN, World

# A listener that clients reach without the load balancer.
DIRECT_PORT = 2587
NODES = ("a", "b", "c", "d")
PROMETHEUS = """
scrape_configs:
  - job_name: posthouse
    scrape_interval: 5s
    scheme: https
    authorization: {credentials_file: /etc/prometheus/posthouse.key}
    tls_config: {ca_file: /etc/prometheus/posthouse-ca.pem}
    dns_sd_configs: [{names: [relay.example.com], type: A, port: 8680, refresh_interval: 5s}]
"""
BALANCED = "swaks --server smtp.example.com --tls --tls-verify --from me@example.com"


def do(world: World, name: str, command: str, expected: str = "") -> str:
    return run_block(world, f"# on {name}\n{command}\n", expected, {})


def until(world: World, name: str, command: str, expected: str) -> str:
    return run_block(world, f"# on {name}\n{command}\n", expected, {"repeat": ""})


def served_certificate(world: World) -> bytes | None:
    """What a client gets from the load balancer, after it has verified the chain and the name."""
    with smtplib.SMTP(PUBLIC_ADDRESS, 587, "client.example.com", timeout=60) as client:
        client.ehlo()
        client.docmd("STARTTLS")
        assert client.sock
        context = ssl.create_default_context(cadata=world.ca.root)
        client.sock = context.wrap_socket(client.sock, server_hostname="smtp.example.com")
        client.file = None
        return client.sock.getpeercert(binary_form=True)


def check_what_the_page_promises(world: World) -> None:
    sessions = [mail.session for mail in world.host.arrivals]
    assert all(one.is_encrypted and one.login == SMART_HOST_LOGIN for one in sessions)
    assert any(b"by c." in mail.content for mail in world.host.arrivals), "c has accepted no mail"
    do(world, "a", 'test "$(git ls-files --cached --others)" = cluster.toml')
    for port in ("25 --tls", "587 --tls", "465 --tls-on-connect"):
        until(world, "desk", f"swaks --server smtp.example.com --port {port} --tls-verify "
                             "--from me@example.com --to stranger@example.net", "<~* 530 5.7.0")
    until(world, "a", 'swaks --server smtp.example.com:587 --tls --auth PLAIN --auth-user "$id" '
                      '--auth-password "$secret" --from me@example.org --to stranger@example.net',
          "550 5.7.1")


def add_a_user(world: World) -> None:
    world.password = "the-password-of-app"
    do(world, "b", f"posthouse user add app --cluster <<<{world.password}")
    run_block(world, "# on b\nposthouse domain add example.com\n", "", {"publish": ""})
    do(world, "b", f"""posthouse config add - <<END
[[listener]]
address = "0.0.0.0:{DIRECT_PORT}"
mode = "submission"
tls = "starttls"
END""")
    until(world, "c", "posthouse doctor",
          "ok … route … (on a, b, c)\nok … example.com: signed with …\n0 failed, …")


def add_prometheus_and_anna(world: World) -> None:
    do(world, "desk", "mkdir -p /etc/prometheus")
    do(world, "b", f"""posthouse key create prometheus --role metrics >prometheus.key
posthouse key create anna --role read --expires 90d >anna.key
scp prometheus.key {ADDRESSES["desk"]}:/etc/prometheus/posthouse.key
scp /etc/posthouse/pki/ca.pem {ADDRESSES["desk"]}:/etc/prometheus/posthouse-ca.pem""")
    do(world, "desk", f"cat >/etc/prometheus/prometheus.yml <<END{PROMETHEUS}END\n"
                      "systemctl restart prometheus")
    do(world, "desk", f"log-in https://{ADDRESSES['a']}:8680 {ADDRESSES['b']} anna.key",
       f"logged in to https://{ADDRESSES['a']}:8680 as anna, role read")


def add_a_fourth_node(world: World) -> None:
    """The node gets only a token, and from a node that is not the first."""
    do(world, "d", "install-package")
    do(world, "b", f"posthouse token create >d.token && scp d.token {ADDRESSES['d']}:join.token")
    do(world, "d", f"posthouse join {ADDRESSES['b']} --join-token-file join.token")
    world.dns.publish("\n".join(f"relay.example.com. A {ADDRESSES[name]}" for name in NODES))
    until(world, "desk", f"swaks --server {ADDRESSES['d']}:{DIRECT_PORT} --tls --auth PLAIN "
                         f"--auth-user app --auth-password {world.password} "
                         "--from hello@example.com --to dan@example.net", "250 2.0.0")
    world.host.wait_for(["dan@example.net"])
    until(world, "desk", "posthouse trace dan@example.net", "delivered")
    until(world, "desk", "posthouse queue drop --all --yes", "the key anna has the role read")
    until(world, "desk", "promtool query instant http://localhost:9090 "
                         """'sum(up{job="posthouse"})'""", "{} => 4 ")
    until(world, "d", "posthouse audit", "root … user=app")


def lose_the_leader(world: World) -> None:
    """Mail waits behind a broken route. The others renew the certificate and undo the change."""
    do(world, "a", "posthouse config add relay.allow 10.0.0.0/25")
    version = re.findall(r"Version (\d+)", do(world, "a", "posthouse config show"))[0]
    do(world, "a", "posthouse config add - <<END\n"
                   '[[route]]\ndomains = ["*"]\nvia = "smtp://10.0.0.250:2526"\nEND')
    leader = json.loads(do(world, "a", "posthouse cluster status -o json"))["leader"]
    other = next(name for name in NODES if name != leader)
    until(world, "desk", f"swaks --server {ADDRESSES[leader]}:{DIRECT_PORT} "
                         "--from me@example.com --to ann@example.net", "250 2.0.0")
    until(world, other, "posthouse trace ann@example.net", "accepted")
    before = served_certificate(world)
    do(world, leader, "systemctl kill --signal KILL posthouse; systemctl stop posthouse")
    until(world, other, "posthouse cluster status", "DEGRADED … can lose 0 more")
    until(world, other, "posthouse certificate renew --force",
          "The certificate for smtp.example.com will be renewed at")
    wait_for("the new certificate", lambda: served_certificate(world) != before)
    # Only the PROXY header shows that the client is in the allowed network.
    until(world, "desk", f"{BALANCED} --to bob@example.net", "250 2.0.0")
    do(world, other, f"posthouse config rollback {version} --yes; "
                     "posthouse queue retry --all --yes")
    until(world, other, "posthouse trace ann@example.net; posthouse trace bob@example.net",
          "delivered … ann@example.net\ndelivered … bob@example.net")
    world.host.wait_for(["ann@example.net", "bob@example.net"])
    do(world, leader, "systemctl start posthouse")
    until(world, other, "posthouse cluster status", "HEALTHY … can lose 1 more")


def run(world: World) -> None:
    check_what_the_page_promises(world)
    add_a_user(world)
    add_prometheus_and_anna(world)
    add_a_fourth_node(world)
    lose_the_leader(world)
