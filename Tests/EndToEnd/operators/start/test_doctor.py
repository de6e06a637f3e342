"""`doctor` finds each fault, on whichever node it is, and its remedies mend them."""

import json
from pathlib import Path

from kit.certificates import Certificate
from kit.rig import Rig
from kit.system import LOOPBACK, free_port, wait_for, write_secret
from operators.start.start_rig import StartRig


def findings(node, code):
    """Those that are not ok."""
    ended = node.run("doctor", "-o", "json")
    assert ended.returncode == code, ended.stdout + ended.stderr
    found = [one for one in json.loads(ended.stdout)["checks"] if one["level"] != "ok"]
    assert all(one["remedy"] for one in found)
    return found


def test_records_and_seal_key(rig: Rig):
    node = rig.relay
    del node.settings["route"]
    node.settings["delivery"]["port"] = rig.host.port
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


def test_faults_of_other_nodes(rig: Rig):
    rig.cluster()
    a, b, c = rig.relays
    b.settings["route"][0]["via"] = f"smtp://{LOOPBACK}:{free_port()}"
    pem = write_secret(rig.folder / "old.pem", Certificate("relay.test", is_expired=True).pem())
    c.add_listener(tls="starttls", certificate=pem, key=pem)
    library = next(Path("/usr/lib").glob("*/faketime/libfaketimeMT.so.1"))
    c.environment = {"LD_PRELOAD": str(library), "FAKETIME": "+600", "DONT_FAKE_MONOTONIC": "1"}
    rig.start()
    b.path.write_text(b.path.read_text() + "[relai]\n")

    def failures():
        return {(one["check"], *one["nodes"]) for one in findings(a, 10)
                if one["level"] != "warning" and one["check"] != "status"}

    expected = {("route", "b"), ("settings", "b"), ("certificate", "c"), ("clock",)}
    wait_for(f"the failures {expected}", lambda: failures() == expected)
    c.kill()
    assert ("nodes", "c") in failures()


def test_without_a_node(rig: StartRig):
    rig.relay.path.write_text(f'[node]\ndata = "{rig.relay.data}"\nnam = "a"\n')
    rig.ends(10, "doctor", "--config", str(rig.relay.path), says="did you mean name?")
