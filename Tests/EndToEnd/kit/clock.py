"""A node whose wall clock is wrong."""

from pathlib import Path

from kit.system import Failure


def shifted_clock(seconds: float) -> dict[str, str]:
    """The environment that puts a program's wall clock ahead, or behind if negative."""
    library = next(Path("/usr/lib").glob("*/faketime/libfaketimeMT.so.1"), None)
    if not library:
        raise Failure("libfaketimeMT.so.1 is missing: apt-get install libfaketime")
    return {
        "LD_PRELOAD": str(library),
        "FAKETIME": f"{seconds:+.0f}",
        "DONT_FAKE_MONOTONIC": "1",
        # Otherwise every `pthread_cond_timedwait` ends at once, and the node's threads spin.
        "FAKETIME_FORCE_MONOTONIC_FIX": "0",
    }
