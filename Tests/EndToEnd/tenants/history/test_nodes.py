"""Histories that are lost, too old, or from before a recovery."""

import os
import shutil

from kit.system import run, wait_for
from tenants.history.history_rig import HistoryRig


def test_lost_history(rig: HistoryRig) -> None:
    rig.expect_mail(*(f"m{number}@x.test" for number in range(12)))
    rig.cluster()
    rig.start()
    a, b, c = rig.relays
    ids = [node.send(f"m{number}@x.test") for number, node in enumerate(rig.relays * 4)]
    rig.equal("a trace at once, elsewhere", a.run("trace", ids[-1]).returncode, 0)
    rig.wait_until_empty()
    events, cursor = a.events(), a.page(limit=5)[1]["next"]
    for node in (c, b):
        node.stop()
        shutil.rmtree(node.data / "history")
        node.start()
        rig.equal("events after another node's cursor", node.events(after=cursor), events[5:])
    # After a restart, the others have no log before their checkpoints, so c needs a snapshot.
    for node in rig.relays:
        node.stop()
    shutil.rmtree(c.data)
    rig.start()
    rig.equal("the events of a new disk", c.events(), events)
    rig.check("a snapshot", c.daemon.wait_for_line("snapshot"))
    a.kill()
    b.kill()
    rig.equal("the last node's events", c.events(), events)
    rig.check("its trace", "delivered" in c.run("trace", ids[0]).stdout)
    wait_for("a refusal to wait", lambda: c.page(after="now", wait="1s")[0] == 503)

    a.launch()
    b.start()
    a.wait_until_ready()
    for node in rig.relays:
        node.stop()
        shutil.rmtree(node.data / "history")
    rig.start()
    gaps = [gap for page in b.pages(after=cursor) for gap in page["gaps"]]
    rig.check("a gap that no node can fill", len(gaps) == 1 and gaps[0]["after"], gaps)


def test_retention(rig: HistoryRig) -> None:
    rig.expect_mail("old@x.test")
    node = rig.relay
    rig.start()
    cursor = node.page(after="now")[1]["next"]
    old = node.send("old@x.test")
    node.wait_for_event(id=old, event="delivered")
    node.settings["history"] = {"keep": "1s"}
    node.reload()
    wait_for("old events to go", lambda: node.run("trace", old).returncode == 66)
    page = node.page(after=cursor)[1]
    rig.equal("the gaps", [gap["reason"] for gap in page["gaps"]], ["too_old"])
    rig.equal("gaps without a cursor", node.page()[1]["gaps"], [])


def test_restore(rig: HistoryRig) -> None:
    """One recipient is delivered after the backup, and the history is found after the restore."""
    rig.expect_mail("done@x.test", "waits@x.test")
    node, backup = rig.relay, str(rig.folder / "backup")
    node.settings["delivery"]["enabled"] = False
    rig.start()
    sent = node.send("done@x.test", "waits@x.test")
    node.run("queue", "hold", "--to", "waits@x.test", "--yes")
    rig.equal("the backup", node.run("backup", "save", backup).returncode, 0)
    node.stop()
    node.settings["delivery"]["enabled"] = True
    node.start()
    node.wait_for_event(event="delivered")
    node.run("queue", "drop", "--all", "--yes")
    cursor = node.page()[1]["next"]
    node.stop()
    history = (node.data / "history").rename(rig.folder / "history")
    run(rig.folder, node.program, "backup", "restore", backup, "--config", str(node.path), "--yes")
    history.rename(node.data / "history")
    node.start()
    rig.equal("the old cursor", node.page(after=cursor)[0], 409)
    release = ("queue", "release", "--all", "--skip-delivered")
    rig.check("a dry run", node.run(*release, "--dry-run").stderr.splitlines()[0].endswith(": 1"))
    rig.equal("the release", node.run(*release, "--yes").returncode, 0)
    rig.wait_until_empty()
    rig.equal("the mail", dict(rig.host.copies), {"done@x.test": 1, "waits@x.test": 1})
    rig.equal("deliveries in the trace", node.run("trace", sent).stdout.count(" delivered "), 2)


def test_hanging_disk(rig: HistoryRig) -> None:
    """The history's thread blocks for ever in opening one of its files: a FIFO."""
    rig.expect_mail("m@x.test")
    node = rig.relay
    rig.add_webhook()
    (node.data / "history").mkdir(mode=0o700, parents=True)
    for suffix in ("seg", "idx"):
        os.mkfifo(node.data / f"history/{1:016x}-{0:016x}.{suffix}")
    rig.start()
    node.send("m@x.test")
    rig.wait_until_empty()
    node.reload()
    node.stop()
    rig.equal("the exit code", node.daemon.process.returncode, 0)
