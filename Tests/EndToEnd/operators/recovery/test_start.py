"""A journal that has lost its end stops the start, and no other journal does."""

import os
import shutil

from operators.recovery.damage_rig import DamageRig, batches, overwrite

SHORT = "its end is missing"


def test_short(rig: DamageRig) -> None:
    for name, end in (("stopped", rig.relay.stop), ("killed", rig.relay.kill)):
        rig.start()
        rig.fill(name)
        end()
        rig.freeze()
        newest = rig.segments()[-1]
        # A kill may come before the last batch is acknowledged.
        start = batches(newest)[-2].start
        for how in ("cut", "zeroed", "removed"):
            with rig.damaged(f"{name}, {how}"):
                if how == "cut":
                    os.truncate(newest, start)
                elif how == "zeroed":
                    overwrite(newest, start, bytes(newest.stat().st_size - start))
                else:
                    newest.unlink()
                rig.refuses_to_start(SHORT)
                rig.refuses_to_start(SHORT)
                lost = rig.save().lost
                rig.check("that the backup says so", "whatever followed" in lost[0], lost)


def test_member(rig: DamageRig) -> None:
    """No peer is running that could remember what this disk has acknowledged."""
    rig.cluster()
    rig.start()
    rig.fill("shop")
    for node in rig.relays:
        node.kill()
    saved = rig.save()
    rig.equal("a member's sound directory", (saved.damage, saved.lost), ([], []))
    newest = rig.segments()[-1]
    os.truncate(newest, batches(newest)[-5].start)
    rig.refuses_to_start(SHORT)
    shutil.rmtree(rig.relay.data)
    rig.start()
    rig.equal("the mail", rig.relay.ask("queue list")["total"], len(rig.waiting))
