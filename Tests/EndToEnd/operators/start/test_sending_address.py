"""The DNS plan takes the address that a node's mail leaves from."""

import json

import pytest

from kit.rig import Rig
from kit.system import run

ROUTED, FLOATING, NAME = "192.0.2.11", "192.0.2.211", "relay.example.com"


class AddressRig(Rig):
    programs = {"ip": "iproute2"}
    needs_own_network = True

    def plan(self, *routed: str) -> dict[str, str]:
        """The records by purpose, if the host name points to an address that sends nothing."""
        for address in (FLOATING, "2001:db8::211", *routed):
            run(self.folder, "ip", "address", "add", address, "dev", "lo")
        for address in routed:
            family = "-6" if ":" in address else "-4"
            run(self.folder, "ip", family, "route", "add", "default", "dev", "lo", "src", address)
        del self.relay.settings["route"]
        self.relay.settings["node"]["hostname"] = NAME
        self.dns.put(NAME, "A", FLOATING)
        self.start()
        records = json.loads(self.relay.call("dns example.com -o json").stdout)["records"]
        return {purpose: str([one for one in records if one["purpose"] == purpose])
                for purpose in ("spf", "ehlo")}


def test_a_second_address_sends_nothing(rig: AddressRig) -> None:
    plan = rig.plan(ROUTED, "2001:db8::11")
    rig.contains("SPF", plan["spf"], f"ip4:{ROUTED} ", "ip6:2001:db8::11 ")
    rig.check("no second address in SPF", "211" not in plan["spf"], plan)
    rig.contains("the advice", plan["ehlo"], f"send from {FLOATING}", "delivery.source")


@pytest.mark.parametrize("address", ["198.19.0.5", "240.1.0.5"])
def test_a_pod_is_behind_nat(rig: AddressRig, address: str) -> None:
    plan = rig.plan(address)
    rig.check("no pod address", address not in str(plan), plan)
    rig.contains("the host name", plan["ehlo"], "is behind NAT")
