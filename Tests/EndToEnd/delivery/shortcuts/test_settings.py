"""What can be turned off for one host or listener: extensions, mechanisms and versions of TLS."""

import ssl
import warnings

from delivery.shortcuts.shortcut_rig import ShortcutRig
from kit.certificates import PUBLIC_CA, Certificate
from kit.messages import MESSAGE, SENDER
from kit.next_host import NextHost
from kit.smtp_client import Client
from kit.system import LOOPBACK, free_port


def test_hidden_at_hosts(rig: ShortcutRig) -> None:
    routed, spare, of_site, strict, usual = (rig.add_host() for _ in range(5))
    rig.add_route(routed.name, f"smtp://{routed.name}:{routed.port}", hide_extensions=["chunking"])
    rig.add_route(spare.name, f"smtp://{LOOPBACK}:{free_port()}", fallback=[
        {"via": f"smtp://{spare.name}:{spare.port}", "hide_extensions": ["Pipelining"]}])
    rig.add_route(strict.name, f"smtp://{strict.name}:{strict.port}", tls="encrypt")
    smart = NextHost(extensions=["AUTH PLAIN"], certificate=Certificate("smart.test", PUBLIC_CA))
    rig.callback(smart.close)
    rig.add_route("smart.test", f"smtp://{LOOPBACK}:{smart.port}", user="jo", password="secret")
    rig.relay.settings["provider"] = [
        {"name": "old", "mx": [of_site.name, strict.name], "hide_extensions": ["STARTTLS"]},
        {"name": "*", "hide_extensions": ["AUTH PLAIN"]}]
    rig.start()
    for host, verb, has_tls in ((routed, "DATA", True), (spare, "DATA", True),
                                (of_site, "DATA", False), (strict, "BDAT", True),
                                (usual, "BDAT", True)):
        with rig.case(host.name):
            mail = rig.delivered(host, to := rig.submit(host.name), verb)
            rig.equal("TLS:", mail.session.is_encrypted, has_tls)
            rig.equal("TLS in check route:",
                      "with TLS" in rig.relay.run("check", "route", to).stdout, has_tls)
    with rig.case("no mail leaves without its sign-in"):
        rig.ends(rig.submit("smart.test"), "deferred", "hide_extensions")
        rig.equal("transactions:", smart.times("mail"), [])


def test_hidden_at_listeners(rig: ShortcutRig) -> None:
    port = rig.relay.add_submission()
    hidden = ["PIPELINING", "CHUNKING", "SIZE", "8BITMIME", "SMTPUTF8", "DSN"]
    rig.relay.settings["listener"][-1]["hide_extensions"] = [*hidden, "auth login"]
    rig.start()
    with Client(port) as client:
        client.start_tls()
        rig.equal("still offered:", client.extensions.keys() & hidden, set())
        rig.equal("LOGIN or PLAIN:", client.mechanisms & {"LOGIN", "PLAIN"}, {"PLAIN"})
        rig.begins(client.say("AUTH LOGIN"), "AUTH: 504")
        for parameter in ("SIZE=1", "BODY=8BITMIME", "SMTPUTF8", "RET=FULL", "ENVID=x"):
            rig.begins(client.say(f"MAIL FROM:<{SENDER}> {parameter}"), "MAIL: 555")
        rig.accepted(client.offer(to := rig.recipient("client.test")))
        rig.begins(client.say("RCPT TO:<x@client.test> NOTIFY=NEVER"), "RCPT: 555")
        rig.begins(client.say("BDAT 6 LAST\r\nQUIT"), "BDAT: 502")
        rig.accepted(client.content(MESSAGE))
        rig.arrived(to)
        rig.begins(client.say("NOOP\r\nNOOP"), "NOOP\r\nNOOP: 554")
        rig.check("a closed connection", client.is_closed())


def test_lowest_tls(rig: ShortcutRig) -> None:
    warnings.filterwarnings("ignore", "ssl.TLSVersion", DeprecationWarning)
    version, cases = ssl.TLSVersion, []
    for highest, settings, result in (
            (version.TLSv1, {"tls": "encrypt"}, "deferred"),
            (version.TLSv1, {"tls": "encrypt", "min_tls": "1.0"}, "delivered"),
            (version.TLSv1, {"tls": "verify", "min_tls": "1.0"}, "delivered"),
            (version.TLSv1, {"tls": "encrypt", "min_tls": "1.1"}, "deferred"),
            (version.TLSv1_1, {"min_tls": "1.1"}, "delivered"),
            (version.TLSv1_2, {"min_tls": "1.3"}, "deferred"),
            (version.TLSv1_3, {"min_tls": "1.3"}, "delivered")):
        host = rig.add_host()
        host.tls_context.set_ciphers("DEFAULT:@SECLEVEL=0")
        host.tls_context.minimum_version = host.tls_context.maximum_version = highest
        rig.add_route(host.name, f"smtp://{host.name}:{host.port}", **settings)
        cases.append((f"{highest.name} with {settings}", host, result))
    rig.start()
    for name, host, result in cases:
        with rig.case(name):
            rig.ends(rig.submit(host.name), result)
            rig.check("no plain text", all(mail.session.is_encrypted for mail in host.arrivals))
