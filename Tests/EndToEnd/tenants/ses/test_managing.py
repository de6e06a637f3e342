"""Suppression and identities: each account has its own, and only the role manage sees them."""

import datetime
from typing import Any

from kit.http_client import request
from kit.node import Table
from kit.system import wait_for
from tenants.ses.ses_rig import APP, SHOP, SESRig, signed, simple

DENIED, ABSENT = "403 AccessDeniedException", "404 NotFoundException"


def pages(call: Any, name: str, **members: Any) -> list[list[Any]]:
    found = [call(**members)]
    while "NextToken" in found[-1] and len(found) < 100:
        found.append(call(**members, NextToken=found[-1]["NextToken"]))
    return [page[name] for page in found]


def suppression(rig: SESRig, own: Any, other: Any) -> None:
    def listed(client: Any = own, **members: Any) -> list[str]:
        found = pages(client.list_suppressed_destinations, "SuppressedDestinationSummaries",
                      PageSize=2, **members)
        rig.check("pages of two", all(len(page) <= 2 for page in found), found)
        return sorted(entry["EmailAddress"] for page in found for entry in page)

    odd, plain = "a+b/c%41@far.test", [f"n{number}@far.test" for number in range(4)]
    for address in (odd, *plain):
        own.put_suppressed_destination(EmailAddress=address, Reason="BOUNCE")
    own.put_suppressed_destination(EmailAddress=odd, Reason="COMPLAINT")
    entry = own.get_suppressed_destination(EmailAddress=odd)["SuppressedDestination"]
    rig.equal("the entry", (entry["EmailAddress"], entry["Reason"]), (odd, "COMPLAINT"))
    earlier = datetime.datetime.now(datetime.UTC) - datetime.timedelta(hours=1)
    rig.check("its time", entry["LastUpdateTime"] > earlier, entry)
    rig.equal("the lists", [listed(), listed(Reasons=["COMPLAINT"]), listed(EndDate=earlier),
                            listed(Reasons=["BOUNCE"], StartDate=earlier), listed(other)],
              [[odd, *plain], [odd], [], plain, []])
    for call in (other.get_suppressed_destination, other.delete_suppressed_destination):
        rig.fails(ABSENT, "", call, EmailAddress=odd)
    rig.fails(ABSENT, "TenantName", other.list_suppressed_destinations, TenantName="shop")
    rig.fails("400 InvalidNextTokenException", "", own.list_suppressed_destinations,
              NextToken="a b")
    rig.fails("400 BadRequestException", "EmailAddress", own.put_suppressed_destination,
              EmailAddress="nobody", Reason="BOUNCE")
    members = simple(to := rig.recipient())
    members["Destination"]["CcAddresses"] = [odd]
    own.send_email(**members)
    rig.message(to)
    rig.equal("the skipped one", rig.relay.wait_for_event(event="suppressed")["to"], odd)
    own.delete_suppressed_destination(EmailAddress=odd)
    rig.fails(ABSENT, "", own.get_suppressed_destination, EmailAddress=odd)
    rig.equal("the audit log", len(rig.relay.ask("audit --action SuppressedDest")["entries"]), 7)
    with rig.case("the entry of a complaint, and one for a contact list"):
        for scope in ("**", "news"):
            rig.relay.command("suppress", "add", odd, "--account", "shop", "--list", scope)
        rig.equal("the list", listed(), [odd, *plain])
        rig.relay.command("suppress", "add", odd, "--account", "shop")
        rig.equal("each address once", listed(), [odd, *plain])
        own.delete_suppressed_destination(EmailAddress=odd)
        rig.equal("the list", listed(), plain)
        own.send_email(**simple(odd),
                       ListManagementOptions={"ContactListName": "news", "TopicName": "sport"})
        wait_for("the topic's event", lambda: rig.relay.events(event="suppressed")[1:])


def identities(rig: SESRig, own: Any, other: Any) -> None:
    def names(client: Any, **members: Any) -> list[str]:
        return [one["IdentityName"] for page in pages(
            client.list_email_identities, "EmailIdentities", PageSize=1, **members) for one in page]

    new, v1 = "new-of-tests.org", rig.client("ses", rig.manager)
    made = own.create_email_identity(EmailIdentity=new)
    rig.equal("a new domain", made["VerifiedForSendingStatus"], False)
    rig.fails("400 AlreadyExistsException", new, own.create_email_identity, EmailIdentity=new)
    rig.fails("400 BadRequestException", "domain", own.create_email_identity,
              EmailIdentity=f"ann@{new}")
    rig.equal("the lists", [names(own), names(own, Filter={"VERIFICATION_STATUS": "PENDING"}),
                            names(own, Filter={"IDENTITY_NAME_CONTAINS": "shop"}), names(other)],
              [[new, SHOP], [new], [SHOP], []])
    rig.equal("version 1's", pages(v1.list_identities, "Identities", MaxItems=1)[:2],
              [[new], [SHOP]])
    path, address = "/v2/email/identities", rig.relay.api
    rig.refused(request(address, path, None, signed(rig.manager, address, "GET", path)), 200, new)
    found = v1.get_identity_verification_attributes(Identities=[new, SHOP, "example.org", "a b"])
    rig.equal("the states", found["VerificationAttributes"], {
        new: {"VerificationStatus": "Pending"}, SHOP: {"VerificationStatus": "Success"}})
    ask = v1.get_identity_verification_attributes
    rig.equal("100 names", ask(Identities=["example.org"] * 100)["VerificationAttributes"], {})
    rig.fails("400 InvalidParameterValue", "100", ask, Identities=["example.org"] * 101)
    for call in (other.get_email_identity, other.delete_email_identity):
        rig.fails(ABSENT, "", call, EmailIdentity=new)
    domain = request(address, f"/v1/domains/{new}", None,
                     {"Authorization": f"Bearer {rig.manager['token']}"}).json
    rig.equal("the record that the token names",
              [f"{token}._domainkey.{new}" for token in made["DkimAttributes"]["Tokens"]],
              [one["name"].rstrip(".") for one in domain["records"] if one["purpose"] == "dkim"])
    rig.publish(domain)
    wait_for("the verification",
             lambda: own.get_email_identity(EmailIdentity=new)["VerifiedForSendingStatus"])
    own.delete_email_identity(EmailIdentity=new)
    rig.fails(ABSENT, "", own.get_email_identity, EmailIdentity=new)


def roles(rig: SESRig, own: Any, _: Any) -> None:
    entry = {"EmailAddress": "n0@far.test"}
    sender = rig.client("sesv2")
    tester = rig.client("sesv2", rig.relay.ask("key create t --role manage --account shop --test"))
    changes: dict[str, Table] = {
        "put_suppressed_destination": entry | {"Reason": "BOUNCE"},
        "delete_suppressed_destination": entry, "delete_email_identity": {"EmailIdentity": SHOP},
        "create_email_identity": {"EmailIdentity": "example.org"}}
    reads: dict[str, Table] = {
        "get_suppressed_destination": entry, "list_suppressed_destinations": {},
        "get_email_identity": {"EmailIdentity": SHOP}, "list_email_identities": {}}
    for name, members in (changes | reads).items():
        rig.fails(DENIED, "manage", getattr(sender, name), **members)
    for name, members in (changes | reads).items():
        if name in changes or "suppressed" in name:
            rig.fails(DENIED, "test key", getattr(tester, name), **members)
    rig.fails("403 AccessDenied", "manage", rig.client("ses").list_identities)
    rig.equal("a test key's mail", rig.relay.wait_for_event(
        event="delivered", id=tester.send_email(**simple("x@far.test"))["MessageId"])["to"],
        "x@far.test")


def statistics(rig: SESRig, own: Any, other: Any) -> None:
    before = own.get_account()["SendQuota"]["SentLast24Hours"]
    rig.host.replies["nobody@far.test"] = "550 5.1.1 No such user"
    rig.claimed.add(APP)
    for to in (good := rig.recipient(), "nobody@far.test", "bounce@simulator.amazonses.com"):
        own.send_email(**simple(to))
    rig.arrived(good)
    rig.wait_until_empty()
    rig.equal("the mail of a day", [
        rig.client("ses").get_send_quota()["SentLast24Hours"],
        other.get_account()["SendQuota"]["SentLast24Hours"]], [before + 2, 0])
    points = rig.client("ses", rig.manager).get_send_statistics()["SendDataPoints"]
    rig.equal("the points", [sum(point[name] for point in points) for name in (
        "DeliveryAttempts", "Bounces", "Complaints", "Rejects")], [before + 2, 1, 0, 0])
    rig.equal("their minutes", {point["Timestamp"].minute for point in points}, {0})


def test_managing(rig: SESRig) -> None:
    rig.open_shop()
    own, other = rig.client("sesv2", rig.manager), rig.client("sesv2", rig.account("other"))
    for case in (statistics, suppression, identities, roles):
        with rig.case(case.__name__):
            case(rig, own, other)
