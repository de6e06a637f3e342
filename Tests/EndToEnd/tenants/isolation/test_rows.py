"""When the memory for table rows runs short, only the largest owner's new rows are refused."""

from kit.application import Application
from kit.http_client import Answer
from kit.system import wait_for
from tenants.isolation.isolation_rig import WORKING, IsolationRig, until_refused


def send(app: Application, key: str) -> Answer:
    mail = {"from": f"app@{app.account}.test", "to": f"jo@{WORKING}", "text": "Hi."}
    return app.request("/v1/messages", mail, {"Idempotency-Key": key})


def shortage(rig: IsolationRig) -> str:
    status = rig.relay.get("/v1/cluster")
    return " ".join(f"{one['sentence']} {one['remedy']}" for one in status["notes"]
                    if one["label"] == "rows_short")


def test_one_account_fills_the_tables(rig: IsolationRig) -> None:
    node = rig.relay
    node.settings["node"]["memory"] = "80MiB"
    rig.start()
    bank, shop = rig.customer("bank"), rig.customer("shop")
    first = send(shop, "first").id

    def suppress(app: Application, count: int) -> Answer:
        addresses = [rig.recipient("gone.test") for _ in range(count)]
        return app.request("/v1/suppressions/add", {"addresses": addresses})

    until_refused(lambda: suppress(shop, 900).status < 300, 100)
    until_refused(lambda: suppress(shop, 20).status < 300)
    rig.refused(suppress(shop, 900), 409, "more rows do not fit")
    until_refused(lambda: send(shop, str(next(rig.numbers))).status == 202, 200)
    rig.refused(send(shop, "new"), 503, "too_many_keys")
    rig.equal("a repeated request", send(shop, "first").id, first)
    rig.equal("mail without a key", rig.post(shop, 1, WORKING).status, 202)
    rig.equal("the neighbour's key", send(bank, "new").status, 202)
    rig.check("the neighbour's entries", suppress(bank, 100).status < 300)
    text = wait_for("the largest owner in the status", lambda: shortage(rig))
    rig.check("the owner and a command", ": account shop " in text
              and "posthouse account delete shop" in text, text)
    rig.wait_until_empty()
    node.command("account", "delete", "shop", "--yes", "--no-keep-suppressions")
    wait_for("the end of the shortage", lambda: not shortage(rig))
    wait_for("free memory", lambda: node.metric("queue_memory_used_ratio") < 0.1)


def test_a_deleted_account_leaves_no_keys(rig: IsolationRig) -> None:
    rig.relay.settings["admin"]["max_idempotency_keys"] = 2
    rig.start()
    shop = rig.customer("shop")
    rig.equal("the limit", [send(shop, key).status for key in "123"], [202, 202, 503])
    rig.wait_until_empty()
    rig.relay.command("account", "delete", "shop", "--yes")
    wait_for("the free name", lambda: rig.relay.run("account", "create", "shop").returncode == 0)
    later = rig.customer("shop")
    rig.equal("a later account", [send(later, key).status for key in "123"], [202, 202, 503])


def test_api_keys_leave_the_reserve_to_small_senders(rig: IsolationRig) -> None:
    node = rig.relay
    node.settings["node"]["memory"] = "80MiB"
    rig.start()
    bank, shop = rig.customer("bank"), rig.large_customer("shop")
    networks = [f"2001:db8:1111:2222:3333:4444:{0x1000 + n:x}:0/112" for n in range(32)]

    def create_key(app: Application) -> Answer:
        name = f"key {next(rig.numbers)}"
        return app.request("/v1/keys", {"name": name, "role": "send", "networks": networks})

    rig.equal("the bank's deferred mail", rig.post(bank).status, 202)
    until_refused(lambda: rig.post(shop, 900).status == 202)
    rig.check("the shop has 4 keys in any case", all(create_key(shop).status == 200 for _ in "23"))
    stolen = create_key(shop).json["id"]
    until_refused(lambda: create_key(shop).status == 200)
    # The node measures its tables once a second, and this new key shows in the next result.
    before = node.metric("queue_memory_used_ratio")
    rig.equal("the bank's new key", create_key(bank).status, 200)
    wait_for("a new measurement", lambda: node.metric("queue_memory_used_ratio") != before)
    rig.equal("the bank's code", rig.post(bank, 1, WORKING).status, 202)
    rig.refused(create_key(shop), 409, "more rows do not fit")
    rig.equal("the revocation", shop.request(f"/v1/keys/{stolen}", method="DELETE").status, 200)
    rig.equal("one replacement", [create_key(shop).status for _ in "12"], [200, 409])
