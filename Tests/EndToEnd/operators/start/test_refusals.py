"""A node does not start with wrong settings, or on a data directory that is not free for it."""

import subprocess

from kit.rig import Rig
from kit.system import PATIENCE_SECONDS


def test_wrong_settings_and_commands(rig: Rig) -> None:
    def posthouse(*words: str) -> subprocess.CompletedProcess[str]:
        return subprocess.run([rig.program, *words], cwd=rig.folder, capture_output=True,
                              text=True, timeout=PATIENCE_SECONDS)

    rig.exits(rig.relay.offline("check", "config"), 0)
    (rig.folder / "bad.toml").write_text('[node]\nname = "a"\nhostnam = "x.test"\n')
    rig.exits(ended := posthouse("check", "config", "--config", "bad.toml"), 78)
    said = ended.stdout + ended.stderr
    rig.check("the place and the right name", "bad.toml:3:" in said and "hostname" in said, said)
    rig.exits(posthouse("serve", "--config", "bad.toml"), 78)
    rig.exits(posthouse("nonsense"), 64)
    rig.exits(posthouse("version"), 0)


def test_a_data_directory_has_one_node_and_one_process(rig: Rig) -> None:
    node, second = rig.relay, rig.add_relay("b")
    second.settings["node"] |= {"name": "a", "data": str(node.data)}
    node.start()
    rig.exits(second.offline("serve"), 70, "Another process uses")
    rig.deliver(node.port)
    node.stop()
    second.settings["node"]["name"] = "b"
    rig.exits(second.offline("serve"), 78, 'node "a"')
    node.start()
