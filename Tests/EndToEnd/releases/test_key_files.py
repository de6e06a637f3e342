"""The DKIM key files that nodes of release 0.6.0 have announced go on signing."""

from kit.node import start_all
from releases.archives import unpack
from tenants.domains.domain_rig import DomainRig

ROTATED, HIDDEN, LONE = "rotated.example", "hidden.example", "lone.example"


def test_cluster(rig: DomainRig) -> None:
    """The archive has these files, from the oldest to the newest for each domain:

    - `ROTATED`: the key z on b, the key m on a, and a copy of z on a;
    - `HIDDEN`: the key `file` on a, which hides the cluster's key `stored`;
    - `LONE`: the key s on b.
    """
    rig.cluster()
    a, b, c = rig.relays
    unpack(rig, "0.6.0-cluster")
    start_all([a, c])
    with rig.case("a key is as old as its oldest file"):
        rig.all_sign([a, c], ROTATED, "m")
    rig.all_sign([a, c], HIDDEN, "file")
    with rig.case("mail waits for a key that only a stopped node has"):
        recipient = rig.send(c, LONE)
        rig.contains("the deferral", c.deferral(recipient), "no node has stored yet")
        b.start()
        rig.settle()
        c.retry()
        rig.equal("signatures", rig.signers(recipient), [f"{LONE}/s"])
    rig.all_sign(rig.relays, ROTATED, "m")
    with rig.case("a deleted file brings the earlier key back"):
        (rig.keys(a) / HIDDEN / "file.pem").unlink()
        (rig.keys(a) / ROTATED / "m.pem").unlink()
        a.command("config", "submit", "--yes")
        rig.settle()
        rig.all_sign(rig.relays, HIDDEN, "stored")
        rig.all_sign(rig.relays, ROTATED, "z")


def test_mail_waits_for_a_file_that_is_unreadable_at_the_upgrade(rig: DomainRig) -> None:
    """The archive has the key s of `ROTATED`."""
    relay, away = rig.relay, rig.folder / "away"
    rig.leaves_mail_queued = True
    unpack(rig, "0.6.0-node")
    rig.keys(relay).rename(away)
    relay.start()
    recipient = rig.send(relay, ROTATED)
    rig.contains("the deferral", relay.deferral(recipient), "no node has stored yet")
    away.rename(rig.keys(relay))
    relay.reload()
    relay.retry()
    rig.equal("signatures", rig.signers(recipient), [f"{ROTATED}/s"])
