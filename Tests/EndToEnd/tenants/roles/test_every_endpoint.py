"""Every endpoint of the description, with both roles. One that no list here names fails."""

import re
from collections.abc import Iterator

from kit.application import Application
from kit.node import Table
from tenants.api.test_confinement import (
    belongings, comparable, deferred, everything, operations, variants)
from tenants.roles.role_rig import Key, RoleRig

# They hold no account's data.
OPEN = ["getLiveness", "getReadiness", "headLiveness", "headReadiness", "getOpenAPI", "showCaller"]
# For support, and for a platform within one of its accounts.
BOTH = [
    "listEvents", "traceMessages", "searchMail", "showStats", "listQueue", "showMessage",
    "getMessageContent", "summarizeQueue", "listDomains", "showDomain", "listWebhooks",
    "showWebhook", "listWebhookAttempts", "listSuppressions", "removeSuppressions", "getMessage",
    "listKeptMessages", "showContent", "getRawMessage", "getMessagePart", "resendMessage",
    "showDNSPlan"]
# Only for support without an account.
SUPPORT = ["listReports", "showReport", "showAddress"]
# Only for a platform, within one of its accounts.
PLATFORM = [
    "sendMessage", "sendBatch", "sendFromCommand", "cancelMessage", "showOwnAccount", "holdMail",
    "releaseMail", "retryMail", "bounceMail", "dropMail", "addDomain", "verifyDomain",
    "rotateDomain", "removeDomain", "createKey", "listKeys", "revokeKey", "addSuppressions",
    "updateKey", "createWebhook", "updateWebhook", "deleteWebhook", "rotateWebhook", "testWebhook",
    "replayWebhook", "skipWebhookEvent", "showAddress", "eraseAddress"]
# Those of the lists above at which a platform may leave the account out.
SPANNING = [
    "listEvents", "traceMessages", "searchMail", "showStats", "getMessage", "showDNSPlan",
    "showAddress", "eraseAddress", "showContent", "getRawMessage", "getMessagePart",
    "listQueue", "summarizeQueue", "listKeptMessages", "listKeys", "listSuppressions",
    *(name for name in BOTH + PLATFORM if "Webhook" in name or "Domain" in name)]
# Only for a platform, about its accounts themselves.
ACCOUNTS = [
    "listAccounts", "createAccount", "showAccount", "updateAccount", "pauseAccount",
    "resumeAccount", "deleteAccount", "listPlatforms"]
NEITHER = [
    "getMetrics", "listAnnotations", "listRules", "cancelRule", "listSites", "explainSite",
    "listSources", "pauseSource", "resumeSource", "moveMail", "limitMail", "rewriteMail",
    "listTranscripts", "transcribeMail", "listTables", "loadTable", "lookUpInTable", "removeTable",
    "resumeSite", "checkRoute", "updatePlatform", "dropReports", "rotateFeedbackSecret",
    "listCertificates", "renewCertificate", "testNotification", "listSenders",
    "listUsers", "putUser", "removeUser", "getCluster", "listProblems", "runChecks",
    "createJoinToken", "revokeJoinTokens", "showConfig", "showEffectiveConfig",
    "listConfigVersions", "compareConfigVersions", "exportConfig", "applyConfig", "rollBackConfig",
    "adoptConfig", "listAudit", "getBackup", "dropDelivered", "getSeal", "exportSealKeys",
    "importSealKeys", "rotateSealKey", "resetSealKey", "drainNode", "undrainNode", "removeNode",
    "transferLeader", "promoteNode", "demoteNode", "finalizeUpgrade", "clearKeptMessages",
    "submitConfig"]


class World:
    """The platform `mall` has the account `shop`. Another platform has `rival`."""

    def __init__(self, rig: RoleRig) -> None:
        rig.start()
        self.rig, self.node = rig, rig.relay
        self.mall, other = Key(self.node, "mall", "platform"), Key(self.node, "fair", "platform")
        self.node.command("platform", "update", "mall", "--personal-data")
        self.mall.call("POST", "/v1/accounts", {"name": "shop"})
        other.call("POST", "/v1/accounts", {"name": "rival"})
        self.shop, self.rival = rig.customer("shop"), rig.customer("rival")
        self.foreign = belongings(rig, self.rival)
        self.schemas = self.node.get("/v1/openapi.json")["components"]["schemas"]
        self.operations = {one["operationId"]: (method, path, one)
                           for method, path, one in operations(self.node.admin)}
        listed = OPEN + BOTH + SUPPORT + PLATFORM + ACCOUNTS + NEITHER
        unlisted = set(listed) ^ set(self.operations)
        assert not unlisted, "name each endpoint in one list above"

    def requests(self, name: str, value: str,
                 account: str) -> Iterator[tuple[str, str, Table | None]]:
        method, path, operation = self.operations[name]
        path = path.replace("{part}", "0")
        for target, body, _ in variants(method, path, operation, value, account, self.schemas):
            yield method, "/v1/trace?q=x" if target == "/v1/trace" else target, body

    def check_closed(self, key: Key, allowed: list[str], account: str = "") -> None:
        for name in sorted(self.operations.keys() - {*allowed, *OPEN}):
            method, path, _ = self.operations[name]
            if name == "showAddress":
                path += "?address=gone@far.test"
            answer = key.call(method, re.sub(r"\{\w+\}", "shop", path), None, account)
            self.rig.equal(f"the status of {name}", answer.status, 403)

    def check_foreign(self, key: Key, names: list[str], account: str = "") -> None:
        """What the rival has is answered like what nobody has."""
        ids = {"rival": "other"} if names is ACCOUNTS else self.foreign
        for name in names:
            for real, absent in ids.items():
                for asked, twin in zip(self.requests(name, real, "rival"),
                                       self.requests(name, absent, "other"), strict=True):
                    answer = key.call(*asked, account)
                    shown = comparable(answer, real, "")[1]
                    self.rig.check(f"nothing of the rival in {asked}",
                                   not any(word in shown for word in ("rival", *ids)), shown)
                    if asked != twin:
                        self.rig.equal(f"{asked} to be answered as for nobody's",
                                       comparable(answer, real, "rival"),
                                       comparable(key.call(*twin, account), absent, "other"))

    def check_own(self, key: Key, names: list[str], account: str = "") -> None:
        """No endpoint refuses the key, and each finds what the shop has."""
        hook = {"url": "https://own.shop.test/", "enabled": False}
        for old in self.shop.get("/v1/webhooks")["webhooks"]:
            self.shop.request(f"/v1/webhooks/{old['id']}", method="DELETE")
        message = deferred(self.rig, self.shop, self.rig.recipient("far.test"))
        ids = {"webhooks": self.shop.request("/v1/webhooks", hook).json["id"], "accounts": "shop",
               "keys": Application(self.node, "shop", "send").id, "domains": "shop.test"}
        for name in sorted(names, key=lambda name: self.operations[name][0] == "DELETE"):
            value = ids.get(self.operations[name][1].split("/")[2], message)
            method, target, body = next(self.requests(name, value, "shop"))
            if body and "filter" in body:
                body["dry_run"] = True
            if name == "showDomain":
                target += "?account=shop"
            answer = key.call(method, target, body, account)
            self.rig.check(f"{name} to be served", answer.status in (200, 202, 400, 409)
                           and "Posthouse-Account" not in answer.text, answer.text)


def test_platform(rig: RoleRig) -> None:
    world = World(rig)
    mall, before = world.mall, everything(world.rival)
    Application(rig.relay, "plain")
    for account in ("", "shop"):
        world.check_closed(mall, BOTH + PLATFORM + ACCOUNTS, account)
    for name in BOTH + PLATFORM:
        for account in ("", "rival", "plain", "filed", "nobody", "platform:fair"):
            if not account and name in SPANNING:
                continue
            with rig.case(f"{name} for {account!r}"):
                answer = mall.call(*next(world.requests(name, "1-1", "")), account)
                rig.refused(answer, *(404, "no_such_account") if account else (400, "one account"))
    mall.address = rig.relay.api
    world.check_foreign(mall, BOTH + PLATFORM, "shop")
    world.check_foreign(mall, ACCOUNTS)
    world.check_foreign(mall, SPANNING)
    world.check_own(mall, BOTH + PLATFORM, "shop")
    world.shop.vouch_for("shop.test")
    world.check_own(mall, ACCOUNTS)
    rig.equal("the rival's data", everything(world.rival), before)


def test_support(rig: RoleRig) -> None:
    world = World(rig)
    before = everything(world.rival)
    staff = Key(rig.relay, "anna", "support")
    confined = Key(rig.relay, "ben", "support", account="shop")
    world.check_closed(staff, BOTH + SUPPORT)
    world.check_closed(confined, BOTH)
    world.check_foreign(confined, BOTH)
    for key in (staff, confined):
        world.check_own(key, BOTH)
    rig.equal("the list of reports", staff.call("GET", "/v1/reports").status, 200)
    rig.equal("the rival's data", everything(world.rival), before)
