"""Other mail does not leave from a pool that a route, an account or a platform names."""

import pytest

from delivery.pace.pace_rig import PaceRig
from kit import releases
from kit.next_host import NextHost
from kit.node import Table, toml
from kit.system import wait_for

BAD_DATA, BAD_SETTINGS = 65, 78
NEWS: Table = {"name": "news", "addresses": ["127.0.0.21"]}
MAIN: Table = {"name": "main", "addresses": ["127.0.0.22"]}
ROUTE: Table = {"domains": ["news.test"], "via": "mx", "pool": "news"}
REFUSAL = "no pool is named default"


def pool_of(rig: PaceRig, host: NextHost, domain: str) -> str:
    """Sends a message, and returns the name of the pool from which it has come."""
    host.wait_for(rig.send(domain))
    (name,) = (pool["name"] for pool in (NEWS, MAIN)
               if host.sessions[-1].source in pool["addresses"])
    return str(name)


def test_a_route_has_its_pool_for_itself(rig: PaceRig) -> None:
    news, other = (rig.provider(f"mx.{name}", name) for name in ("news.test", "other.test"))
    node = rig.relay
    node.settings |= {"pool": [NEWS, MAIN], "route": [ROUTE]}
    rig.start()
    for _ in range(2):
        rig.equal("the pools", [pool_of(rig, news, "news.test"), pool_of(rig, other, "other.test")],
                  ["news", "main"])
        node.restart()
    rig.equal("the warning", node.notes("declaration_failed"), "")
    node.settings["pool"] = [NEWS]
    rig.exits(node.offline("check", "config"), BAD_SETTINGS, f"{node.path}:", REFUSAL)
    node.reload("settings not reloaded")
    rig.equal("the pool after the refusal", pool_of(rig, other, "other.test"), "main")
    node.settings["pool"] = [NEWS, MAIN | {"name": "default"}]
    node.settings["route"] = [ROUTE | {"pool": "default"}]
    node.reload()


def test_changes_that_leave_no_pool(rig: PaceRig) -> None:
    rig.start()
    node, file = rig.relay, rig.folder / "cluster.toml"

    def apply(code: int, *words: str, **settings: list[Table]) -> str:
        file.write_text(toml(settings))
        rig.exits(ended := node.run("config", "apply", str(file), "--yes"), code, *words)
        return ended.stdout

    apply(BAD_SETTINGS, "of a route", REFUSAL, pool=[NEWS], route=[ROUTE])
    apply(BAD_SETTINGS, "of an account", REFUSAL, pool=[NEWS],
          account=[{"name": "club", "pool": "news"}])
    apply(0, pool=[NEWS, MAIN])
    node.command("key", "create", "mall", "--role", "platform")
    for user, line in (("an account", "account update shop"),
                       ("a platform", "platform update mall")):
        with rig.case(user):
            node.call("account create shop")
            rig.exits(node.call(f"{line} --pool news"), BAD_DATA, f"of {user}", REFUSAL)
            rig.exits(node.call(f"{line} --pool main"), 0)
            apply(BAD_SETTINGS, f"main of {user}", pool=[MAIN, NEWS])
            apply(BAD_SETTINGS, f"main of {user}", pool=[NEWS, MAIN], route=[ROUTE])
            rig.exits(node.call(f"{line} --pool ''"), 0)
    rig.contains("the preview", apply(0, pool=[NEWS, MAIN], route=[ROUTE]),
                 "moves from the pool news to main")


@pytest.mark.release("0.7.0")
@pytest.mark.parametrize("pools", [[NEWS], [NEWS, MAIN]], ids=["one", "two"])
def test_an_upgrade_keeps_the_pool(rig: PaceRig, pools: list[Table]) -> None:
    other, node = rig.provider("mx.other.test", "other.test"), rig.relay
    node.settings |= {"pool": pools, "route": [ROUTE]}
    node.program = releases.program("0.7.0")
    rig.start()

    def switch(program: str) -> None:
        node.stop()
        node.program = program
        node.start()
        rig.equal(f"the pool with {program}", pool_of(rig, other, "other.test"), "news")

    def change_something(limit: int) -> None:
        node.settings["relay"]["max_received"] = limit
        rig.exits(node.offline("check", "config"), 0)
        node.reload()

    switch(rig.program)
    wait_for("the warning", lambda: REFUSAL in node.notes("declaration_failed"))
    change_something(41)
    switch(releases.program("0.7.0"))
    switch(rig.program)
    node.command("cluster", "finalize", "--yes")
    change_something(42)
    switch(rig.program)
    wait_for("the warning after finalize", lambda: REFUSAL in node.notes("declaration_failed"))
    node.settings["pool"] = [NEWS, MAIN | {"name": "default"}]
    node.reload()
    rig.equal("the pool after the remedy", pool_of(rig, other, "other.test"), "main")
    wait_for("a clear status", lambda: not node.notes("declaration_failed"))
