"""The image's entry point, and the word `host`, in imitations of the container engines."""

import os
import re
import smtplib

import pytest

from deployment.container_rig import (
    CAP_DROP_ALL, NO_NEW_PRIVILEGES, USER_1000, USUAL, ContainerRig)
from kit.messages import MESSAGE
from kit.network import network_of
from kit.smtp_client import Client
from kit.system import PATIENCE_SECONDS, ROOT, wait_for, write_secret

DAC_OVERRIDE, NET_BIND_SERVICE = 1 << 1, 1 << 10
[ALLOW] = re.findall(r"-e POSTHOUSE_ALLOW=(\S+)", (ROOT / "Docs/Guides/Install.md").read_text())


def send(rig: ContainerRig, recipient: str, port: int = 25) -> None:
    with Client(port) as client:
        rig.accepted(client.submit(MESSAGE, recipient))


def may_relay(address: str, port: int = 25) -> bool:
    with smtplib.SMTP(address, port, "client.test", PATIENCE_SECONDS) as client:
        client.ehlo()
        client.mail("app@shop.test")
        return client.rcpt("ann@far.test")[0] == 250


@pytest.mark.slow
def test_takes_over_a_volume_of_root(rig: ContainerRig) -> None:
    rig.smart_host.replies["old@far.test"] = "450 4.2.1 later"
    rig.run_container(start="/usr/bin/posthouse")
    rig.equal("the user of earlier images", rig.identity()[0], {0})
    send(rig, "old@far.test")
    wait_for("the deferral", lambda: rig.relay.last_replies("deferred"))
    rig.check("a warning of the container's id", rig.relay.daemon.find("is a container's id"))
    (outside := rig.folder / "outside").mkdir(0o755)
    (rig.volume / "etc/link").symlink_to("/srv/ro")
    (notes := rig.volume / "notes.txt").touch(0o644)
    (rig.volume / "lost+found").mkdir(0o700)

    # An env file of Docker keeps the quotes.
    rig.run_container(mounts=f"{outside}:ro", POSTHOUSE_DATA='"/var/lib/posthouse"\r')
    rig.equal("user and capabilities", rig.identity(), ({1000}, NET_BIND_SERVICE))
    rig.equal("what keeps its owner",
              {one.name for one in rig.volume.rglob("*") if one.lstat().st_uid != 1000},
              {notes.name, "lost+found"})
    rig.check("a note of the change", rig.relay.daemon.find("user 1000 takes over"))
    del rig.smart_host.replies["old@far.test"]
    rig.execute("queue", "retry", "--all", "--yes")
    rig.smart_host.mail_for("old@far.test")
    rig.execute("sendmail", "-f", "me@shop.test", "exec@far.test", content="Subject: x\n\nx\n")
    rig.smart_host.mail_for("exec@far.test")
    send(rig, "new@far.test")
    rig.smart_host.mail_for("new@far.test")

    for name, rights in ("dropped", CAP_DROP_ALL), ("user", USER_1000):
        rig.run_container(rights)
        rig.equal(f"user and capabilities ({name})", rig.identity(), ({1000}, 0))
        rig.check("a warning of the port", rig.relay.daemon.find("listens on 2525"))
        send(rig, f"{name}@far.test", 2525)
        rig.smart_host.mail_for(f"{name}@far.test")
        status = rig.execute("status", "--verbose", rights=rights)
        rig.check("a ready node in the status", "ready" in status, status)


@pytest.mark.slow
def test_what_worked_as_root_still_works(rig: ContainerRig) -> None:
    # Docker lets every user listen on port 25.
    rig.shell("sysctl -q net.ipv4.ip_unprivileged_port_start=0")
    (secrets := rig.folder / "secrets").mkdir(0o700)
    write_secret(secrets / "password", b"a password\n")
    login = {"POSTHOUSE_VIA_USER": "me@shop.test",
             "POSTHOUSE_VIA_PASSWORD_FILE": "/srv/ro/password"}
    for name, rights, identity, words in (
            ("hardened", CAP_DROP_ALL + NO_NEW_PRIVILEGES, ({0}, 0), "--user 1000"),
            ("usual", USUAL, ({1000}, NET_BIND_SERVICE | DAC_OVERRIDE), "may not read /srv/ro")):
        rig.run_container(rights, mounts=f"{secrets}:ro", **login)
        rig.equal(f"user and capabilities ({name})", rig.identity(), identity)
        rig.check(f"a line with {words}", rig.relay.daemon.find(words))
        send(rig, f"{name}@far.test")
        session = rig.smart_host.mail_for(f"{name}@far.test").session
        rig.equal("login and EHLO name", (session.login, session.helo),
                  ("me@shop.test:a password", "posthouse.shop.test"))
        rig.check("no warning of the id", not rig.relay.daemon.find("is a container's id"))
    rig.execute("check", "config")
    (mailboxes := rig.folder / "mailboxes").mkdir(0o755)
    rig.run_container(mounts=f"{mailboxes}:rw")
    rig.equal("the user beside a folder of root", rig.identity()[0], {0})
    rig.check("a warning", rig.relay.daemon.find("may not write to /srv/rw"))
    # Everybody may write to a drop folder, but only its owner can remove the mail.
    mailboxes.chmod(0o3777)
    for owner in 0, 1000:
        os.chown(mailboxes, owner, owner)
        rig.run_container(mounts=f"{mailboxes}:rw", POSTHOUSE_DROP_FOLDER="/srv/rw")
        rig.equal("the user beside a drop folder", rig.identity()[0], {owner})
        rig.equal("a warning", bool(rig.relay.daemon.find("the drop folder /srv/rw")), owner == 0)


@pytest.mark.slow
def test_takes_over_the_directory_of_a_settings_file(rig: ContainerRig) -> None:
    (etc := rig.folder / "etc").mkdir(0o755)
    (data := rig.folder / "data").mkdir(0o700)
    for path in "/srv/rw", "/var/spool/posthouse/queue":
        (etc / "posthouse.toml").write_text(
            f'[node]\nname = "a"\nhostname = "relay.test"\ndata = "{path}"\n'
            f'[[listener]]\naddress = "127.0.0.1:25"\n{rig.dns_settings}'
            f'[[route]]\ndomains = ["*"]\nvia = "{rig.via}"\n')
        rig.run_container(mounts=f"{etc}:ro {data}:rw",
                          options=("--config", "/srv/ro/posthouse.toml"))
        rig.equal(f"the user with {path}", rig.identity()[0], {1000})
        send(rig, recipient := f"{len(path)}@far.test")
        rig.smart_host.mail_for(recipient)
    settings = etc / "posthouse.toml"
    inward = '[[route]]\ndomains = ["in.test"]\nvia = "maildir:/srv/mail/{user}"\n'
    settings.write_text(settings.read_text().replace("[[route]]", f"{inward}[[route]]"))
    rig.run_container(mounts=f"{etc}:ro {data}:rw", options=("--config", "/srv/ro/posthouse.toml"))
    rig.equal("the user beside a Maildir that only root can create", rig.identity()[0], {0})
    rig.check("a warning", rig.relay.daemon.find("may not create /srv/mail"))


def add_network(rig: ContainerRig) -> int:
    """The test's namespace is the host 203.0.113.25. Returns its router, 203.0.113.1."""
    router = rig.machine()
    rig.shell(f"""ip link add lan type veth peer eth0 netns {router}
        ip address add 203.0.113.25/24 dev lan; ip link set lan up
        ip route add default via 203.0.113.1""")
    rig.shell("""ip address add 203.0.113.1/24 dev eth0; ip address add 192.168.7.9/24 dev eth0
        ip link set eth0 up""", router)
    return router


def add_bridge(rig: ContainerRig, *containers: int) -> None:
    """Docker's default bridge. The containers get the addresses from 172.17.0.2 on.

    The host gets no IPv6 addresses on the bridge. They would become valid seconds later, and
    Chromium aborts its requests whenever an address changes.
    """
    rig.shell("""ip link add docker0 type bridge; ip address add 172.17.0.1/16 dev docker0
        ip link set docker0 addrgenmode none; ip link set docker0 up
        sysctl -q net.ipv4.ip_forward=1""")
    for number, container in enumerate(containers, 2):
        rig.shell(f"""ip link add veth{number} type veth peer eth0 netns {container}
            ip link set veth{number} addrgenmode none
            ip link set veth{number} master docker0 up""")
        rig.shell(f"""ip address add 172.17.0.{number}/16 dev eth0; ip link set eth0 up
            ip route add default via 172.17.0.1""", container)


def test_on_a_bridge_only_the_host_relays(rig: ContainerRig) -> None:
    router, container, sibling = add_network(rig), rig.machine(), rig.machine()
    add_bridge(rig, container, sibling)
    # Docker's rules without its userland proxy. Before version 28, nothing keeps neighbors out.
    rig.shell("""sysctl -q net.ipv4.conf.docker0.route_localnet=1
        iptables -t nat -A OUTPUT -d 127.0.0.1 -p tcp --dport 2525 -j DNAT --to 172.17.0.2:25
        iptables -t nat -A POSTROUTING -o docker0 -m addrtype --src-type LOCAL -j MASQUERADE""")
    rig.shell("ip route add 172.17.0.0/16 via 203.0.113.25 src 192.168.7.9", router)
    for variables, is_allowed in ({}, True), ({"KUBERNETES_SERVICE_HOST": "10.96.0.1"}, False):
        with network_of(container):
            rig.run_container(POSTHOUSE_ALLOW=ALLOW, **variables)
        rig.equal("the host, by NAT", may_relay("127.0.0.1", 2525), is_allowed)
        rig.equal("the host, as the userland proxy connects", may_relay("172.17.0.2"), is_allowed)
        for name, machine in ("a neighbor", router), ("another container", sibling):
            with network_of(machine):
                rig.equal(name, may_relay("172.17.0.2"), False)
    with network_of(container):
        rig.run_container(podman_host="172.17.0.1", POSTHOUSE_ALLOW=ALLOW)
    rig.equal("the host, under Podman", may_relay("172.17.0.2"), True)
    rig.relay.stop()


def test_a_router_is_not_the_host(rig: ContainerRig) -> None:
    router, container = add_network(rig), rig.machine()
    rig.shell(f"ip link add link lan name eth0 netns {container} type macvlan mode bridge")
    rig.shell("""ip address add 203.0.113.26/24 dev eth0; ip link set eth0 up
        ip route add default via 203.0.113.1""", container)
    with network_of(container):
        rig.run_container(POSTHOUSE_ALLOW=ALLOW)
        # pasta and Podman's rootlessport connect from the container's own address.
        rig.equal("its own address", may_relay("203.0.113.26"), True)
    with network_of(router):
        rig.equal("the router of a macvlan", may_relay("203.0.113.26"), False)

    # The host has a veth interface, as a system container has, and Podman has made no bridge.
    rig.run_container(podman_host="203.0.113.25", POSTHOUSE_ALLOW=ALLOW)
    with network_of(router):
        rig.equal("the router of Podman's host", may_relay("203.0.113.25"), False)

    add_bridge(rig)
    rig.run_container(POSTHOUSE_ALLOW=ALLOW)
    rig.equal("the host in its own network", may_relay("203.0.113.25"), True)
    with network_of(router):
        rig.equal("the host's router", may_relay("203.0.113.25"), False)
    # The host gives its address up, and the router takes it.
    rig.shell("ip address del 203.0.113.25/24 dev lan; ip address add 203.0.113.77/24 dev lan")
    rig.shell("""ip address add 203.0.113.25/32 dev eth0
        ip route add 203.0.113.77 dev eth0 src 203.0.113.25""", router)
    with network_of(router):
        wait_for("the old address to expire", lambda: not may_relay("203.0.113.77"))
