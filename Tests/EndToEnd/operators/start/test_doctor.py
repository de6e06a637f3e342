"""`doctor` finds each fault, on whichever node it is, and its remedies mend them."""

import json

from kit.certificates import Certificate
from kit.clock import shifted_clock
from kit.rig import Rig
from kit.system import LOOPBACK, free_port, wait_for, write_secret
from operators.start.start_rig import StartRig


def findings(node, code):
    """Those that are not ok. On a busy machine, a check can fail for a moment."""
    def attempt():
        ended = node.run("doctor", "-o", "json")
        print(ended.stdout, ended.stderr)
        return ended if ended.returncode == code else None

    ended = wait_for(f"the exit code {code}", attempt)
    found = [one for one in json.loads(ended.stdout)["checks"] if one["level"] != "ok"]
    assert all(one["remedy"] for one in found)
    return found


def test_records_and_seal_key(rig: Rig):
    node = rig.relay
    del node.settings["route"]
    node.settings["delivery"] |= {"port": rig.host.port, "source": [LOOPBACK]}
    rig.dns.ttl_seconds = 0
    rig.dns.publish(f"relay.test. A {LOOPBACK}\nshop.test. MX 1 mx.test.\nmx.test. A {LOOPBACK}")
    rig.start()
    assert any("posthouse setup" in one["remedy"] for one in findings(node, 10))
    node.command("domain", "add", "shop.test")
    records = {one["check"]: one["publish"] for one in findings(node, 10) if one["publish"]}
    assert records.keys() == {"ptr", "spf", "dkim", "dmarc"}
    assert rig.host.sessions and not rig.host.times("mail")
    rig.dns.publish("\n".join(records.values()))

    def is_unsaved():
        return "seal" in {one["check"] for one in findings(node, 0)}

    assert is_unsaved()
    assert node.get("/v1/domains")["domains"][0]["verified"]
    node.command("seal", "export", "-")
    assert not is_unsaved()
    node.request("/v1/seal/rotate", {})
    assert is_unsaved()
    rig.host.close()
    assert any("port 25" in one["remedy"] for one in findings(node, 10))


def test_each_domain_is_judged_by_its_own_key(rig: Rig):
    node, domains = rig.relay, ["shop.test", "longer-name.test"]
    rig.dns.ttl_seconds = 0
    rig.start()
    for domain in domains:
        added = json.loads(node.command("domain", "add", domain, "-o", "json"))
        rig.dns.put(added["records"][0]["name"], "TXT", added["records"][0]["value"])
    checks = json.loads(node.run("doctor", "-o", "json").stdout)["checks"]
    assert {(one["level"], one["text"]) for one in checks if one["check"] == "alignment"} == {
        ("ok", f"mail from {domain} is signed as {domain}") for domain in domains}


def test_faults_of_other_nodes(rig: Rig):
    rig.cluster()
    a, b, c = rig.relays
    via = f"smtp://{LOOPBACK}:{free_port()}"
    for node in rig.relays:
        node.settings["route"][0]["via"] = via
    pem = write_secret(rig.folder / "old.pem", Certificate("relay.test", is_expired=True).pem())
    c.add_listener(tls="starttls", certificate=pem, key=pem)
    c.environment = shifted_clock(600)
    rig.start()
    b.path.write_text(b.path.read_text() + "[relai]\n")

    def failures():
        return {(one["check"], *one["nodes"]) for one in findings(a, 10)
                if one["level"] != "warning" and one["check"] != "status"}

    expected = {("route", "a", "b", "c"), ("settings", "b"), ("certificate", "c"), ("clock",)}
    wait_for(f"the failures {expected}", lambda: failures() == expected)
    c.kill()
    wait_for("the lack of c", lambda: ("nodes", "c") in failures())


def test_a_reader_cannot_repeat_logins(rig: StartRig):
    rig.cluster()
    for node in rig.relays:
        node.settings["route"][0] |= {"via": rig.via, "user": "me", "password": "old"}
    rig.start()
    a, b, _ = rig.relays
    key = json.loads(a.command("key", "create", "viewer", "--role", "read", "-o", "json"))["token"]
    reader = {"Authorization": f"Bearer {key}"}

    def logins_after_a_run(node, headers):
        def has_all_routes():
            checks = node.request("/v1/doctor", headers=headers).json.get("checks", [])
            return sum(len(one["nodes"]) for one in checks if one["check"] == "route") == 3

        wait_for("the routes of all nodes", has_all_routes)
        return sorted(session.login for session in rig.smart_host.sessions if session.login)

    for node in (a, a, b):
        assert logins_after_a_run(node, reader) == ["me:old"] * 3
    b.settings["route"][0]["password"] = "new"
    b.submit()
    wait_for("the new password on all nodes",
             lambda: all(node.get("/v1/config/effective")["version"] == 2 for node in rig.relays))
    assert logins_after_a_run(a, reader) == ["me:new"] * 3 + ["me:old"] * 3
    assert logins_after_a_run(a, {}).count("me:new") > 3


def test_without_a_node(rig: StartRig):
    rig.relay.path.write_text(f'[node]\ndata = "{rig.relay.data}"\nnam = "a"\n')
    rig.ends(10, "doctor", "--config", str(rig.relay.path), says="did you mean name?")
