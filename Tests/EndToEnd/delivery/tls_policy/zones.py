"""A signed DNS root and its zones, signed by ldns and served by unbound."""

import base64
from pathlib import Path

from kit.system import LOOPBACK, Daemon, free_port, run

ROOT = ""
SIGNED = "signed.test"
UNSIGNED = "unsigned.test"
# Its signatures have expired.
STALE = "stale.test"
# The resolver knows these zones, but the root proves that they do not exist.
PRIVATE = ("internal", "corp", "lan", "private.test")
ZONES = (SIGNED, UNSIGNED, STALE, *PRIVATE, ROOT)

# It does not validate, so the relay itself must detect bogus answers. It sends no queries.
UNBOUND = """server:
    interface: {address}@{port}
    outgoing-interface: {address}
    do-not-query-address: 0.0.0.0/0
    do-ip6: no
    so-reuseport: no
    username: ""
    chroot: ""
    pidfile: ""
    directory: "{folder}"
    use-syslog: no
    module-config: "iterator"
    qname-minimisation: no
    local-zone: "test." nodefault
"""
AUTH_ZONE = """auth-zone:
    name: "{zone}."
    zonefile: "{file}"
    for-downstream: no
    fallback-enabled: no
"""


def zone_of(name: str) -> str:
    return next((zone for zone in ZONES if f".{name}".endswith(f".{zone}")), ROOT)


class Zones:
    def __init__(self, folder: Path) -> None:
        self.folder = folder
        self.ttl_seconds = 300
        self.records: dict[tuple[str, str], tuple[str, ...]] = {}
        # Names and types whose signatures are damaged.
        self.bogus: set[tuple[str, str]] = set()
        self.keys = {zone: run(folder, "ldns-keygen", "-k", "-a", "ECDSAP256SHA256", f"{zone}.")
                     for zone in (ROOT, SIGNED, STALE)}
        self.trust_anchor = folder / f"{self.keys[ROOT]}.key"
        self.resolvers: list[Daemon] = []
        self.put("ns.test", "A", LOOPBACK)

    def put(self, name: str, kind: str, *data: str) -> None:
        """Replaces a record set at the next `serve`. Without data, removes it."""
        self.records[name, kind] = data

    def serve(self) -> int:
        """Starts a new resolver with the current records, and returns its port."""
        port = free_port()
        settings = UNBOUND.format(address=LOOPBACK, port=port, folder=self.folder)
        settings += "".join(AUTH_ZONE.format(zone=zone, file=self._write(zone)) for zone in ZONES)
        path = self.folder / "unbound.conf"
        path.write_text(settings)
        self.resolvers.append(Daemon("unbound", "-d", "-c", str(path)))
        self.resolvers[-1].wait_for_line("start of service")
        return port

    def close(self) -> None:
        for resolver in self.resolvers:
            resolver.kill()

    def _write(self, zone: str) -> Path:
        lines = [f"$TTL {self.ttl_seconds}",
                 f"{zone}. IN SOA ns.test. admin.test. 1 3600 600 86400 {self.ttl_seconds}",
                 f"{zone}. IN NS ns.test."]
        for (name, kind), values in self.records.items():
            if zone_of(name) == zone:
                lines += [f"{name}. IN {kind} {value}" for value in values]
        if zone == ROOT:
            lines += [f"{child}. IN NS ns.test." for child in (SIGNED, UNSIGNED, STALE)]
            lines += [(self.folder / f"{self.keys[child]}.ds").read_text()
                      for child in (SIGNED, STALE)]
        path = self.folder / f"{zone or 'root'}.zone"
        path.write_text("\n".join(lines) + "\n")
        if zone in self.keys:
            period = ["-i", "20200101", "-e", "20200201"] if zone == STALE else []
            text = run(self.folder, "ldns-signzone", *period, "-f", "-", path.name, self.keys[zone])
            path.write_text("".join(self._damage(line) + "\n" for line in text.splitlines()))
        return path

    def _damage(self, line: str) -> str:
        name, _, _, kind, *data = line.split()
        if kind != "RRSIG" or (name.rstrip("."), data[0]) not in self.bogus:
            return line
        return line.replace(data[-1], base64.b64encode(base64.b64decode(data[-1])[::-1]).decode())
