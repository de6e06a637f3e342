"""Two clusters that share a site's limits, and commands that ask both."""

import json
import subprocess

from delivery.pace.pace_rig import PaceRig, slow
from kit.system import wait_for


def test_cells(rig: PaceRig) -> None:
    """Each cell is a node of its own. Alone, each would use the whole limit."""
    east, west = rig.relay, rig.add_relay("b")
    for relay in rig.relays:
        relay.settings["delivery"]["cells"] = 2
    narrow = rig.provider("mx.narrow.test", "narrow.test", script=slow(0.2))
    metered = rig.provider("mx.metered.test", "metered.test")
    rig.add("provider", name="narrow", domains=["narrow.test"], connections=4)
    rig.add("provider", name="metered", domains=["metered.test"], rate="600/m")
    rig.start()
    same = rig.recipients("narrow.test", 1)
    rig.submit([same] * 2)
    sent = rig.send("narrow.test", 80)
    paced = rig.send("metered.test", 80)
    narrow.wait_for(sent)
    metered.wait_for(paced)
    rig.equal("a peak of connections of", narrow.peak, 4)
    times = metered.times("mail")
    rig.check("80 messages at 10 a second", max(times) - min(times) >= 7, max(times) - min(times))

    options = ["--cell", f"east={east.url}", "--cell", f"west={west.url}"]

    def ask(*words: str) -> subprocess.CompletedProcess[str]:
        return subprocess.run(
            [rig.program, *words, *options], capture_output=True, text=True, timeout=120, check=False)

    def traced(*words: str) -> dict:
        return json.loads(ask("trace", "-o", "json", *words).stdout)

    wait_for("the last event", lambda: traced(paced[-1])["messages"])
    rig.equal("cells of a recipient:", {m["cell"] for m in traced(same[0])["messages"]},
              {"east", "west"})
    newest = traced(same[0], "--limit", "1")
    rig.equal("with --limit 1:", (len(newest["messages"]), newest["more"]), (1, True))
    rig.check("the page names the cell", "  in west  " in ask("trace", same[0]).stdout)
    rig.equal("exit code for unknown mail:", ask("trace", "nobody@narrow.test").returncode, 66)
    rig.equal("health:", ask("cluster", "health").stdout, "healthy, 2 of 2 cells healthy\n")
    west.kill()
    part = ask("trace", same[0])
    rig.check("a partial trace is shown, and fails",
              "  in east  " in part.stdout and "west is left out" in part.stderr
              and part.returncode == 69, part)
    rig.equal("exit code of health:", ask("cluster", "health").returncode, 10)
