"""Data directories that earlier releases have stored, in the folder `stored`.

An archive has the data directory of the node `a`, and sometimes the file `backup`. Its `facts.json`
has the time of the archive, and what a test must know, such as queue ids and API keys.
"""

import json
import struct
import time

from kit.node import Table
from kit.rig import Rig
from kit.system import ROOT, need, run


def unpack(rig: Rig, name: str) -> Table:
    """Gives the rig's node the archive's data and time, so that nothing in the data has expired.

    Returns the archive's facts.
    """
    need({"cc": "gcc", "xz": "xz-utils"})
    run(rig.folder, "tar", "-xJf", str(ROOT / f"Tests/EndToEnd/releases/stored/{name}.tar.xz"))
    facts: Table = json.loads((rig.folder / "facts.json").read_text())
    library, clock = rig.folder / "clock.so", rig.folder / "clock"
    run(ROOT / "Tests/Process/Preloads", "cc", "-shared", "-fPIC", "-o", str(library), "clock.c")
    clock.write_bytes(struct.pack("i", facts["time"] - int(time.time())))
    rig.relay.environment |= {"LD_PRELOAD": str(library), "POSTHOUSE_CLOCK_FILE": str(clock)}
    return facts
