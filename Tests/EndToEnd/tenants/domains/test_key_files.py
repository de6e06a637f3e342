"""The commands for key files, and `check sender`. No node runs."""

import shutil

import pytest

from kit.name_server import Fault
from kit.system import run
from tenants.domains.key_file_rig import KeyFileRig

UNFIT_KEYS = r"""
    openssl genrsa -out short.pem 512
    openssl genrsa -traditional 1024 | sed 's/$/\r/' > weak.pem; chmod 644 weak.pem
    openssl pkey -in weak.pem -aes128 -passout pass:secret -out locked.pem
    openssl ecparam -name prime256v1 -genkey -out curve.pem
    head -c 300 weak.pem > half.pem; touch empty.pem; chmod 755 . .. ../.."""
# Three of OpenDKIM and three of rspamd. OLD is the folder of their files.
CONFIGURATIONS = [
    "Domain a.test, b.test\r\nSELECTOR m # note\r\nKeyFile OLD/a.test.m.key\r\n",
    "KeyTable refile:OLD/table\nSigningTable refile:OLD/uses\n",
    "KeyTable csl:k=%:m:OLD/%.m.key\nSigningTable csl:*=k\n",
    'selector = m; /* note */\npath = "OLD/$domain.$selector.key";\n',
    "key_table = 'OLD/table'\nsigning_table = ['*@a.test a', '*@b.test b']\n",
    "domain { a.test { selectors [ { path: 'OLD/a.test.m.key'; selector: 'm' } ] }\n"
    "\"b.test\" { selector = 'm'; path = 'OLD/${domain}.m.key'; } }"]
# The terms of an SPF record, the exit code, and what the command says.
SPF_CASES = [
    ("mx:a.test -all", 65, '"v=spf1 ip4:192.0.2.1 mx:a.test -all"'),
    ("-ip4:192.0.2.0/24 +all", 65, "does not allow"), ("+all", 0, "every address"),
    ("ip4:192.0.2.1 ipv4:192.0.2.2", 65, "malformed"), ("a a a", 65, "do not resolve"),
    ("include:news.a.test", 65, "more than 10"), ("exists:%{i}.x", 65, "does not allow"),
    ("a:%{h} -all", 0, "allows"), ("exists:%{l}.x", 0, "depends on the message's sender"),
    ("include:x.test", 65, "x.test has no"), ("redirect=a.test", 0, "allows"),
    ("ptr:posthouse.test", 0, "allows"), ("Include:a.test -all", 0, "allows")]


@pytest.mark.root
def test_a_new_key_belongs_to_the_relays_user(rig: KeyFileRig) -> None:
    name, file = "s1._domainkey.xn--bcher-kva.test", rig.files / "xn--bcher-kva.test/s1.pem"
    run(rig.folder, "install", "-d", "-o", "nobody", str(rig.relay.data))
    rig.folder.chmod(0o755)
    rig.says("domain check", 66, "dkim new")
    record = rig.new_key("Bücher.test.")
    rig.check("the record", record.startswith(f'{name}. TXT "v=DKIM1; k=rsa;'), record)
    rig.equal("its longest string", max(map(len, record.split('"'))), 255)
    rig.equal("the file", (file.stat().st_mode & 0o777, file.owner()), (0o600, "nobody"))
    rig.says("dkim new bücher.test --selector S1", 65, "exists")
    rig.says("dkim new a.test --selector ../x", 64)
    rig.says("dkim new ../a.test", 64)
    rig.says("domain check", 65, "no record", record)
    rig.dns.faults[name, "TXT"] = Fault.SERVFAIL
    rig.says("domain check", 75, "SERVFAIL")
    rig.dns.faults.clear()
    rig.publish_zone(record.replace("k=rsa", "t=y"))
    rig.says("domain check", 65, "test mode")
    rig.publish_zone(record)
    rig.says("domain check news.bücher.test", 0, "2048 bits", "signed with")
    shutil.chown(file, "root")
    rig.says("domain check", 65, "chown nobody")


def test_each_unfit_key_is_named(rig: KeyFileRig) -> None:
    (rig.files / "a.test").mkdir(parents=True)
    run(rig.files / "a.test", "sh", "-ec", UNFIT_KEYS)
    for line, status in ("domain check", 65), ("check config", 0):
        rig.says(line, status, "short.pem has 512 bits", "weak.pem has 1024 bits",
                 "weak.pem is open to every user", "locked.pem is encrypted",
                 "curve.pem is neither", "half.pem holds no", "empty.pem holds no")


def test_imported_keys_keep_their_records(rig: KeyFileRig) -> None:
    old, file = rig.folder, rig.folder / "conf"
    record = rig.new_key("a.test", f"m --keys {old}/{{domain}}.{{selector}}.key")
    rig.publish_zone(record + record.replace("a.test", "b.test"))
    key = shutil.copy(old / "a.test.m.key", old / "b.test.m.key").read_text()
    (old / "table").write_text(f"a a.test:m:{old}/a.test.m.key\nunused c.test:m:/none\n"
                               f"b %:m:{''.join(key.splitlines()[1:-1])}\n")
    (old / "uses").write_text("*@a.test a\n*@*.b.test b\n")
    for text in CONFIGURATIONS:
        with rig.case(repr(text)):
            file.write_text(text.replace("OLD", str(old)))
            rig.says(f"domain import {file}", 0, "a.test/m copied", "b.test/m copied")
            rig.says(f"domain import {file}", 0, "is already at")
            rig.says("domain check", 0, "a.test/m: the", "b.test/m: the")
            # An import that was killed leaves an empty file.
            (rig.files / "a.test/m.pem").write_text("")
            rig.says(f"domain import {file}", 65, "m.pem exists, and holds no complete")
            shutil.rmtree(rig.files)
    file.write_text("KeyTable csl:k=a.test:m:/none\nSigningTable csl:*=k\n")
    rig.says(f"domain import {file}", 65, "/none does not exist", 'own = "a.test"')


def test_check_sender_names_each_missing_record(rig: KeyFileRig) -> None:
    settings, check, host = rig.relay.settings, "check sender news.a.test", "relay.posthouse.test"
    rig.says(check, 65, "recipients see the smart host")
    del settings["route"]
    settings["node"]["hostname"], settings["delivery"]["public_address"] = host, ["192.0.2.1"]
    address, pointer = f"{host}. A 192.0.2.1", f"1.2.0.192.in-addr.arpa. PTR {host}."
    rig.says(f"{check} --from 192.0.2.1", 65, address, pointer, "domain add news.a.test",
             'TXT "v=spf1 ip4:192.0.2.1 ~all"', "_dmarc.news.a.test. TXT")
    rig.dns.publish("\n".join([
        address, pointer, "a.test. MX 1 mx.a.test.", 'a.test. TXT "v=spf1 mx/24 -all"',
        "mx.a.test. A 192.0.2.9", '_dmarc.a.test. TXT "v=DMARC1; p=reject"']))
    rig.publish_zone(rig.new_key("a.test"))
    for terms, status, words in SPF_CASES:
        with rig.case(terms):
            rig.dns.put("news.a.test", "TXT", f"v=spf1 {terms}")
            rig.says(check, status, words)
    rig.dns.put("_dmarc.news.a.test", "TXT", "v=DMARC1; p=reject; psd=n")
    rig.says(check, 65, "another organization by RFC 9989's tree walk")
    rig.dns.records["_dmarc.news.a.test"].clear()
    rig.dns.put("_dmarc.a.test", "TXT", "v=DMARC1; p=reject; adkim=s")
    rig.says(f"{check} -o json", 65, '"check":"alignment","level":"error"')
