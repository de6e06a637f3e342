"""A node starts whenever its other threads allocate."""

from kit.rig import Rig
from kit.system import ROOT, need, run


def test_a_thread_allocates_while_the_hook_is_registered(rig: Rig) -> None:
    need({"cc": "gcc"})
    library = str(rig.folder / "registration.so")
    run(ROOT / "Tests/Process/Preloads", "cc", "-shared", "-fPIC", "-o", library, "registration.c")
    rig.relay.environment["LD_PRELOAD"] = library
    rig.start()
    rig.equal("early calls", len(rig.relay.daemon.find("without its argument")), 1)
