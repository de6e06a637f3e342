"""Runs the commands of the manual's tutorials, each in a network of its own. Needs root.

A page's `sh` blocks run in order. A first line `# on a and b` names the machines, and
`# in the second terminal` starts a server. The lines of a `text` block must occur, in order, in the
output of the block before it; `…` stands for any text. `dns` blocks are published.
PASSWORD stands for the one that `posthouse setup` has printed.

Comments, which readers do not see, say what the test does where a reader would wait or need the
Internet:

    <!-- repeat -->          the next block is repeated until its output is as shown
    <!-- instead: COMMAND -->  runs in place of the next block (see the file `stand-ins`)
    <!-- publish -->         the records that the next block prints are published
    <!-- dns: RECORD -->     a record that the reader already has
    <!-- installed: NAME -->  a machine on which the reader has installed the package
    <!-- then: COMMAND -->   a check of something that the reader looks at
    <!-- arrived: N ADDRESS -->  the provider comes to have N messages for the address
    <!-- budget: N -->       the steps above need at most N commands, and copy only tokens to nodes
    <!-- sequel: MODULE -->  a test that goes on from where the page ends
"""

import importlib
import os
import re
import sys
import time

from kit.system import PATIENCE_SECONDS, wait_for
from tutorials.world import ADDRESSES, ROOT, World

GUIDES = [ROOT / f"Docs/Guides/{name}.md" for name in ("TestMail", "DKIM", "SmartHosts")]
PAGES = {page.stem: page for page in (*ROOT.glob("Docs/Tutorials/*.md"), *GUIDES)}
PART = re.compile(r"^<!-- (\w+):? ?(.*?) ?-->$|^```(\w+)\n(.*?)^```$", re.M | re.S)


def is_shown(expected, output):
    pieces = [re.escape(piece.strip()) for line in expected.splitlines()
              for piece in line.split("…") if piece.strip()]
    return re.search(".*?".join(pieces), output, re.S) is not None


def machines(block):
    place = re.match(r"# on (.*)", block)
    return re.split(", | and ", place[1]) if place else ["mail"]


def check_budget(text, budget):
    """Counts the program's commands and restarts on each machine. Repeated blocks only look."""
    blocks = re.findall(r"(?<!<!-- repeat -->\n)^```sh\n(.*?)^```$", text, re.M | re.S)
    command = re.compile(r"(?:^|[&|;(] ?)(?:posthouse |systemctl \w+ posthouse)", re.M)
    count = sum(len(command.findall(block)) * len(machines(block)) for block in blocks)
    copied = [file for file, to in re.findall(r"\bscp (\S+) ([\d.]+):", text)
              if to != ADDRESSES["desk"] and not file.endswith(".token")]
    if count > budget or copied:
        sys.exit(f"{count} commands, of {budget} that are allowed; copied to nodes: {copied}")
    print(f"budget: {count} commands, and only tokens are copied to nodes")


def run_block(world, block, expected, notes):
    """Fails unless the block succeeds, or is repeated and comes to show what is expected.

    Returns the last output.
    """
    output = ""
    for name in machines(block):
        machine = world.machine(name)
        if block.startswith("# in the second terminal"):
            machine.serve(block)
            continue
        deadline = time.monotonic() + (PATIENCE_SECONDS if "repeat" in notes else 0)
        while True:
            is_ok, output = machine.run(
                notes.get("instead", block).replace(" PASSWORD ", f" {world.password} "))
            if (is_ok or "repeat" in notes and expected) and is_shown(expected, output):
                break
            if time.monotonic() > deadline:
                sys.exit(f"on {name}:\n{block}\nprinted:\n{output}\nexpected:\n{expected}\n"
                         f"log:\n{machine.log()}")
            time.sleep(0.5)
        print(f"[{name}] {block}{output}", flush=True)
        if "publish" in notes:
            world.dns.publish("\n".join(re.findall(r"^\S+\. (?:TXT|A|PTR) .*", output, re.M)))
        if password := re.search(r"^  password +(\w+)$", output, re.M):
            world.password = password[1]
    return output


def wait_for_mail(world, count, address):
    """A message that has arrived twice counts once."""
    wait_for(f"{count} messages for {address}", lambda: int(count) == len(
        {mail.values("Message-ID")[0] for mail in world.host.arrivals
         if address in mail.recipients}))
    world.host.expected.add(address)


def follow(page, program, with_sequel=True):
    if os.getpid() != 1:
        sys.exit("This would change this machine: let pytest run it in namespaces.")
    world, notes = World(program), {}
    if "acme" in page.read_text():
        world.start_ca()
    parts = PART.findall(page.read_text())
    for (note, value, kind, block), after in zip(parts, [*parts[1:], [""] * 4], strict=True):
        if note == "dns" or kind == "dns":
            world.dns.publish(value or block)
        elif note == "then":
            run_block(world, value, "", {})
        elif note == "installed":
            run_block(world, f"# on {value}\ninstall-package", "", {})
        elif note == "arrived":
            wait_for_mail(world, *value.split())
        elif note == "budget":
            check_budget(page.read_text().partition("<!-- budget")[0], int(value))
        elif note == "sequel" and with_sequel:
            importlib.import_module(f"tutorials.{value}").run(world)
        elif note:
            notes[note] = value
        elif kind == "sh":
            run_block(world, block, after[3] if after[2] == "text" else "", notes)
            notes = {}
    return world


if __name__ == "__main__":
    chosen = PAGES[sys.argv[2]]
    follow(chosen, sys.argv[1]).conclude(
        set(re.findall(r"(?:--to|posthouse send .*) (\S+@\S+)", chosen.read_text())))
