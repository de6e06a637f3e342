"""What release 0.7.0 has stored at feature level 7 works here, before and after finalize.

The settings file declares two accounts, each with a domain and two keys. For each account, commands
have revoked one key, added an alias, changed a setting, held one message and paused another.
The events of a declared webhook wait.
"""

import math

from kit.http_client import Answer
from kit.node import Table
from kit.rig import Rig
from kit.system import LOOPBACK, wait_for, write_secret
from releases.archives import unpack
from releases.switching import stored, switch
from tenants.domains.domain_rig import DomainRig
from tenants.history.peers import Endpoint

# The archive has the first account in a checkpoint, and the second one only in the log.
NAMES = ["first", "second"]
LISTINGS = [
    ("accounts", "accounts", "name own"), ("keys", "keys", "id name role account"),
    ("domains?account=second", "domains", "domain account"), ("webhooks", "webhooks", "id"),
    ("rules", "rules", "id action filter"), ("config/history", "versions", "version time"),
]


def declare(rig: Rig, names: list[str], endpoint: Endpoint) -> None:
    """Gives the node the settings file with which the archive was made."""
    node, files = rig.relay, rig.folder / "files"
    node.settings["delivery"]["retry"] = ["1h"]
    node.settings |= {
        "account": [{"name": name, "from": [f"{name}.example"]} for name in names],
        "domain": [{"name": f"{name}.example", "account": name, "verified": True, "selector": "s1",
                    "key_file": f"{files}/{name}.pem"} for name in names],
        "key": [{"name": f"{name}-{key}", "account": name, "role": "send",
                 "token_file": f"{files}/{name}-{key}"}
                for name in names for key in ("app", "leaked")],
        "webhook": [{"name": "logs", "url": f"http://{LOOPBACK}:{endpoint.port}/",
                     "events": ["delivered"], "secret_file": write_secret(
                         rig.folder / "secret", endpoint.secret_line.encode())}]}


def post(rig: Rig, name: str, key: str, to: str) -> Answer:
    token = (rig.folder / f"files/{name}-{key}").read_text()
    mail = {"from": f"news@{name}.example", "to": [to], "text": "Hi."}
    return rig.relay.request("/v1/messages", mail, {"Authorization": f"Bearer {token}"})


def check_use(rig: DomainRig, name: str, facts: Table) -> None:
    node = rig.relay
    rig.equal("the declared key", post(rig, name, "app", to := rig.recipient()).status, 202)
    rig.equal("the signatures", rig.signers(to), [f"{name}.example/s1"])
    rig.refused(post(rig, name, "leaked", rig.recipient()), 401, "revoked")
    rig.equal("the value of the command", node.command("config", "get", "relay.max_received"),
              "42\n")
    node.send(f"team-{name}@example.test")
    rig.arrived(f"{name}@example.test")
    released = node.ask(f"queue release --held-by {facts['pauses'][name]} --yes")
    rig.equal("the mail of the pause", released["changed"], 1)
    rig.arrived(f"paused@{name}.test")
    rig.check("the other hold", f"manual@{name}.test" in node.held())


def test_declarations(rig: DomainRig) -> None:
    node, endpoint = rig.relay, Endpoint()
    rig.callback(endpoint.listener.close)
    # The node's clock is set back.
    endpoint.TOLERANCE_SECONDS = math.inf
    del node.settings["dkim"]
    facts = unpack(rig, "0.7.0-declared")
    declare(rig, NAMES, endpoint)
    node.start()
    rig.equal("the missing rows", sorted(set(facts["rows"]) - stored(rig, LISTINGS)), [])
    rig.equal("the level before finalize", node.get("/v1/cluster")["feature_level"], 7)
    wait_for("the waiting events", lambda: set(facts["events"]) <= endpoint.events.keys())
    check_use(rig, "first", facts)
    node.command("cluster", "finalize")
    switch(rig, LISTINGS, rig.program, kills=True)
    check_use(rig, "second", facts)
    node.command("queue", "drop", "--all", "--yes")
