"""Imitates a container engine: the image's files over this machine's, and its capabilities."""

import re
from pathlib import Path

from kit.system import ROOT, Daemon, run, wait_for
from operators.start.start_rig import StartRig

DOCKERFILE = (ROOT / "Deploy/compose/Dockerfile").read_text()
# The step that makes the data directory.
[FOLDERS] = re.findall(r"^RUN (install -d.*?[^\\])$", DOCKERFILE, re.M | re.S)
# Arguments of setpriv for the options of `docker run`.
USUAL = ("--bounding-set=-all,+chown,+dac_override,+fowner,+fsetid,+kill,+setgid,+setuid,"
         "+setpcap,+net_bind_service,+sys_chroot,+setfcap",)
CAP_DROP_ALL = ("--bounding-set=-all",)
NO_NEW_PRIVILEGES = ("--no-new-privs",)
USER_1000 = (*USUAL, "--reuid=1000", "--regid=0", "--clear-groups")
# As an engine does, it copies the owner and mode of the image's folder to a new volume.
START = """
top=$1 program=$2 entrypoint=$3 volume=$4 folders=$5 mounts=$6 podman_host=$7 last_step=$8
shift 8
hostname e508959023b2
mount -t tmpfs -o mode=755 tmpfs "$top"
cd "$top"
mkdir upper work root
mount -t overlay -o lowerdir=/,upperdir=upper,workdir=work overlay root
rm -rf root/etc/posthouse root/var/lib/posthouse root/usr/bin/posthouse
chroot root sh -ec "$folders"
touch root/usr/bin/posthouse
rm -f root/.dockerenv root/run/.containerenv
if [ "$podman_host" ]; then
    touch root/run/.containerenv
    echo "$podman_host host.containers.internal host.docker.internal" >>root/etc/hosts
else
    touch root/.dockerenv
fi
install "$entrypoint" root/usr/bin/posthouse-entrypoint
mount --bind "$program" root/usr/bin/posthouse
[ -e "$volume" ] || cp -a root/var/lib/posthouse "$volume"
mount --bind "$volume" root/var/lib/posthouse
for mount in $mounts; do
    mount --mkdir --bind -o "${mount#*:}" "${mount%:*}" "root/srv/${mount#*:}"
done
for folder in proc dev; do mount --rbind "/$folder" "root/$folder"; done
eval "$last_step"
exec chroot root setpriv "$@"
"""


class ContainerRig(StartRig):
    """The container has the test's network, unless it is started within `network_of`."""

    def prepare(self) -> None:
        super().prepare()
        self.volume = self.folder / "volume"
        (self.folder / "top").mkdir()

    def run_container(self, rights: tuple[str, ...] = USUAL, *, mounts: str = "",
                      start: str = "/usr/bin/posthouse-entrypoint", options: tuple[str, ...] = (),
                      podman_host: str = "", command: str = "serve", last_step: str = "",
                      **variables: str) -> None:
        """`mounts` has words such as FOLDER:ro. That folder appears as /srv/ro.

        With `podman_host`, the engine is Podman, and names that address as the host.
        `last_step` is a script that changes the folder `root` before the start."""
        node = self.relay
        node.stop()
        node.admin = "127.0.0.1:8680"
        node.daemon = Daemon(
            "unshare", "--mount", "--uts", "sh", "-ec", START, "start", str(self.folder / "top"),
            self.program, str(ROOT / "Deploy/compose/entrypoint"), str(self.volume), FOLDERS,
            mounts, podman_host, last_step, *rights, start, command, *options,
            **{"POSTHOUSE_VIA": self.via, "POSTHOUSE_SETTINGS": self.dns_settings} | variables)
        node.runs.append(node.daemon)
        node.is_running = True
        node.wait_until_ready()

    def identity(self) -> tuple[set[int], int]:
        """The relay's user ids, and the capabilities that it has or can get back."""
        text = Path(f"/proc/{self.relay.daemon.process.pid}/status").read_text()
        fields = dict(re.findall(r"^(\w+):\t(.*)", text, re.M))
        return set(map(int, fields["Uid"].split())), int(fields["CapPrm"], 16)

    def execute(self, *words: str, rights: tuple[str, ...] = USUAL, content: str = "") -> str:
        """As `docker exec posthouse posthouse WORDS`."""
        return run(self.folder, "nsenter", f"--target={self.relay.daemon.process.pid}", "--mount",
                   "--net", "--uts", "--root", "--wd", "setpriv", *rights, "/usr/bin/posthouse",
                   *words, content=content)

    def machine(self) -> int:
        """The id of a process in a new network namespace."""
        holder = Daemon("unshare", "--net", "sh", "-ec",
                        "ip link set lo up; echo up; exec sleep infinity")
        self.callback(holder.kill)
        wait_for("the namespace", lambda: holder.find("up"))
        return holder.process.pid

    def shell(self, script: str, machine: int | None = None) -> None:
        inside = ["nsenter", f"--target={machine}", "--net"] if machine else []
        run(self.folder, *inside, "sh", "-ec", script)
