"""Until `cluster finalize`, a cluster stores only settings that its earlier release can read."""

import re
import subprocess
import tomllib
from collections.abc import Iterator

import pytest

from kit import releases
from kit.guide_examples import examples
from kit.node import toml
from kit.rig import Rig
from kit.system import ROOT

ROUTE = {"domains": ["a.test"], "via": "smtp://next.test"}
LISTENER = {"address": "127.0.0.1:0"}
# The smallest valid table of each repeated section.
BASES = {"route": ROUTE, "listener": LISTENER, "account": {"name": "a", "users": ["a"]},
         "access": {"to": ["a@a.test"], "do": "refuse"}, "provider": {"name": "yahoo"},
         "alias": {"match": "a@a.test", "to": "b@a.test"},
         "filter": {"name": "a", "address": "inet:127.0.0.1:9"},
         "pool": {"name": "default", "addresses": ["127.0.0.1"]},
         "rewrite": {"from": "*@a.test", "to": "*@b.test"}}
FORMS = (
    {"relay": {"allow": ["host"]}}, {"listener": [LISTENER | {"allow": ["host"]}]},
    {"listener": [LISTENER | {"tls": "starttls"}]}, {"provider": [{"name": "*", "rate": "9/s"}]},
    {"route": [ROUTE | {"via": "table:a"}]}, {"route": [ROUTE | {"via": "https://a.test/"}]},
    {"route": [ROUTE | {"user": "a", "password": "b"}]}, {"api": {"listen": "0.0.0.0:0"}},
    {"account": [BASES["account"] | {"complaints": ""}]})


def single_keys() -> Iterator[str]:
    """Yields settings for each key of the example file, with the value that the file shows."""
    section, is_repeated = "", False
    for line in (ROOT / "Config/posthouse.toml").read_text().splitlines():
        if header := re.fullmatch(r"#?\[(\[?)([\w.]+)\]+", line):
            section, is_repeated = header[2], bool(header[1])
        elif re.match(r"#?\w+ = ", line):
            table = tomllib.loads(line.lstrip("#")) | BASES.get(section, {})
            yield toml({section: [table] if is_repeated else table})


@pytest.mark.long
@pytest.mark.own_network
@pytest.mark.release("0.7.0")
def test_going_back(rig: Rig) -> None:
    node, earlier = rig.relay, releases.program("0.7.0")
    del node.settings["route"], node.settings["filter"]
    node.settings["delivery"]["enabled"] = False
    node.program = earlier
    rig.start()
    node.command("config", "apply", "-", "--yes", content="relay.max_received = 50")
    node.program = rig.program
    node.restart()
    # These examples would make the node contact other hosts.
    guides = [text for _, text in examples(rig.folder) if not re.search("url = .https", text)]
    stored = 0
    for text in (*single_keys(), *map(toml, FORMS), *guides):
        if node.run("config", "apply", "-", "--yes", "--force", content=text).returncode == 0:
            stored += 1
            # The command reads the version that the node has saved for its next start.
            read = subprocess.run([earlier, "check", "config", "--config", str(node.path)],
                                  text=True, capture_output=True)
            rig.check(f"0.7.0 to read {text}", "over version" in read.stdout, read.stderr)
    rig.check("many stored versions", stored > 150, stored)
