"""Data directories that earlier releases have stored, in the folder `stored`.

An archive has the data directory of the node `a`, and sometimes the file `backup`. An archive of a
cluster also has the nodes `b` and `c`, and their certificates. Its `facts.json` has the time of the
archive, and what a test must know, such as queue ids, API keys and DKIM records.

From release 0.6.0 on, an archive also contains `make.py`, the script that has written it. Several
tests share `0.6.0-node` and `0.6.0-cluster`; each says which part of the data it uses.
"""

import json
import struct
import time

from kit.node import Table
from kit.rig import Rig
from kit.system import ROOT, need, run


def unpack(rig: Rig, name: str) -> Table:
    """Gives the rig's nodes the archive's data and time, so that nothing in the data has expired.

    For an archive of a cluster, call `rig.cluster` first. Returns the archive's facts.
    """
    need({"cc": "gcc", "xz": "xz-utils"})
    run(rig.folder, "tar", "-xJf", str(ROOT / f"Tests/EndToEnd/releases/stored/{name}.tar.xz"))
    facts: Table = json.loads((rig.folder / "facts.json").read_text())
    library, clock = rig.folder / "clock.so", rig.folder / "clock"
    run(ROOT / "Tests/Process/Preloads", "cc", "-shared", "-fPIC", "-o", str(library), "clock.c")
    clock.write_bytes(struct.pack("i", facts["time"] - int(time.time())))
    for relay in rig.relays:
        relay.environment |= {"LD_PRELOAD": str(library), "POSTHOUSE_CLOCK_FILE": str(clock)}
    for owner, record in facts.get("records", {}).items():
        rig.dns.put(owner, "TXT", record)
    return facts
