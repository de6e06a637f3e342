"""What the Debian packages hold. The script `packages` installs them."""

import gzip
import subprocess

from kit.rig import Rig
from kit.system import ROOT, run


def test_program_its_other_names_and_manuals(rig: Rig) -> None:
    folder = rig.folder
    # It has only the test's time limit, since a busy machine packs a debug program for minutes.
    subprocess.run([ROOT / "Deploy/deb/build", "--fast", "--binary", rig.program,
                    "--output", folder], check=True)
    for package in folder.glob("*.deb"):
        subprocess.run(["dpkg-deb", "-x", package, folder], check=True)
    [package] = folder.glob("posthouse_*.deb")
    needed = run(folder, "dpkg-deb", "-f", str(package), "Depends")
    rig.check("libunbound8 among the dependencies", "libunbound8" in needed, needed)
    printed = run(folder, "usr/sbin/sendmail", "-n", "-bv", "Ann <ann@example.org>")
    rig.check("the address from sendmail", "ann@example.org" in printed.splitlines(), printed)
    for pattern, part in (("man1/posthouse-queue-list.1.gz", b"limit <limit>"),
                          ("man5/*", b"fBdrop_folder")):
        pages = (folder / "usr/share/man").glob(pattern)
        rig.check(f"{part} in {pattern}",
                  any(part in gzip.decompress(page.read_bytes()) for page in pages))
