"""Compares a real Postfix with the Posthouse that `import postfix` makes of it.

A folder becomes /etc/postfix, and its subfolder `etc` is laid over /etc. That happens in new
namespaces, where every address leads to this process.

Both servers get the same probes, made from the configuration's networks, domains and tables, and
from the words in its file `probes`. Compared are the class of each answer; for messages and their
copies the recipients, sender, next host, port, login, From, Reply-To and To; and for bounces who
gets them, and from whom.
"""

import json
import os
import sys
from pathlib import Path
from typing import Any

from operators.postfix_import import machine, probes
from operators.postfix_import.notes import Difference, announces, is_exact
from operators.postfix_import.servers import Postfix, Posthouse
from operators.postfix_import.world import World

Table = dict[str, Any]


def compare(program: str, folder: Path) -> Table:
    """Runs inside the namespaces."""
    machine.set_up(folder)
    world = World(machine.ports())
    posthouse = Posthouse(program)
    wanted = probes.derive()
    with Postfix():
        theirs, sent = probes.answers(wanted, world)
        Postfix.settle()
        their_fates = world.fates(Postfix.mailboxes())
    with posthouse:
        ours, _ = probes.answers(wanted, world, sent)
        posthouse.settle()
        our_fates = world.fates(posthouse.mailboxes())
        reasons = posthouse.reasons()
    trusted = {probe.session for probe in wanted
               if probe.recipient == probes.RECIPIENT and theirs[probe] == "accepted"}
    result: Table = {"noted": [], "unnoted": []}
    confirmed = []
    for probe in wanted:
        their = {"answer": theirs[probe]} | (their_fates[sent[probe]] if probe in sent else {})
        our = {"answer": ours[probe]}
        if probe in sent and ours[probe] == "accepted":
            our |= our_fates[sent[probe]]
        is_refused = theirs.get(probe._replace(recipient=probes.RECIPIENT)) != "accepted"
        for aspect in (one for one in our if their.get(one, our[one]) != our[one]):
            difference = Difference(probe, aspect, their[aspect], our[aspect],
                                    probe.session in trusted, is_refused, their.get("way", ""),
                                    their.get("bounce", ""))
            found = [note for note in posthouse.notes if announces(note, difference)]
            confirmed += found
            result["noted" if found or difference.is_usual else "unnoted"].append(
                [str(probe), f"{aspect}: Postfix: {their[aspect]}; Posthouse: {our[aspect]}"])
    grave = {f"{note['mark']}: {note['subject']}: {note['text']}": note
             for note in posthouse.notes if note["changes_mail_flow"]}
    return result | {
        "probes": len(wanted), "messages": len(sent), "reasons": reasons, "grave": list(grave),
        "delivered": sum(fate["way"] != "nowhere" for fate in their_fates.values()),
        "bounced": sum(fate["bounce"] != "nowhere" for fate in their_fates.values()),
        "unproven": [text for text, note in grave.items()
                     if not is_exact(note) or note not in confirmed]}


if __name__ == "__main__":
    if os.getpid() != 1:
        sys.exit("This would change this machine: let pytest run it in namespaces.")
    print(json.dumps(compare(sys.argv[1], Path(sys.argv[2]))))
