"""A team behind nginx: people sign in as themselves, edit the settings and manage SMTP users."""

import base64
import contextlib
import http.client

import pytest
from selenium.webdriver import Keys

from console.browser import Browser
from console.console_rig import ConsoleRig
from console.team_proxy import follow_the_guide
from kit.http_client import Answer, request
from kit.smtp_client import Client
from kit.system import LOOPBACK, PATIENCE_SECONDS

CHANGE = {"password": "chosen by a page"}


def sign_in(rig: ConsoleRig, port: int, name: str, place: str = "") -> Browser:
    """Over plain HTTP under a host name, the browser sends Origin but no Sec-Fetch-Site."""
    url = f"http://proxy.test:{port}/"
    rig.page.driver.get(f"{url}oauth2/sign_in")
    rig.page.value(f"document.cookie = 'session={name}; path=/'")
    rig.page.driver.get(f"{url}#/{place}")
    return rig.page


def whoami(address: str, fields: list[tuple[str, str]], source: str = LOOPBACK,
           preface: bytes = b"") -> Answer:
    """Sends the fields as they are, also two of one name."""
    connection = http.client.HTTPConnection(
        address, timeout=PATIENCE_SECONDS, source_address=(source, 0))
    with contextlib.closing(connection):
        connection.send(preface)
        connection.putrequest("GET", "/v1/whoami")
        for name, text in fields:
            connection.putheader(name, text.encode())
        connection.endheaders()
        response = connection.getresponse()
        return Answer(response.status, response.headers, response.read().decode())


def check_fields(rig: ConsoleRig) -> None:
    node = rig.relays[1]
    secret = ("Posthouse-Proxy-Secret", (rig.folder / "sso.secret").read_text().strip())
    user, groups = ("X-Forwarded-User", "Zoë"), ("X-Forwarded-Groups", "helpdesk, viewers")
    node.command("config", "set", "sso.roles.viewers", "read")
    caller = whoami(node.admin, [secret, user, groups]).json
    rig.equal("the name at another node", (caller["name"], caller["sso"]), ("Zoë", True))
    rig.check("the rights of both groups", {"read_kept", "read_cluster"} <= set(
        caller["permissions"]) and "administer" not in caller["permissions"], caller)
    rig.equal("the longest name", whoami(node.admin, [secret, (user[0], "n" * 254), groups]).status,
              200)
    for fields, status, cause in [
            ([user, groups], 401, "Secret is missing"),
            ([(secret[0], secret[1][:-1] + "x"), user, groups], 401, "differs"),
            ([secret, groups], 401, "no user"), ([secret, user], 403, "no group"),
            ([secret, (user[0], "n" * 255), groups], 401, "254 bytes"),
            ([secret, user, user, groups], 401, "twice"),
            ([secret, user, (groups[0], "mail-admins"), groups], 401, "twice")]:
        rig.refused(whoami(node.admin, fields), status, cause)
    rig.refused(whoami(node.admin, [secret, user, groups, ("X-Forwarded-For", LOOPBACK)],
                       source="127.0.0.2"), 401, "127.0.0.2 is not in sso.proxies")
    rig.refused(whoami(rig.relay.api, [secret, user, groups]), 401, "account's key")
    both = "staff|mail-admins"
    rig.refused(whoami(node.admin, [secret, user, (groups[0], both)]), 403, "none of the groups")
    node.command("config", "set", "sso.groups_header", "X-authentik-groups")
    rig.equal("authentik's groups",
              whoami(node.admin, [secret, user, ("X-authentik-groups", both)]).status, 200)
    node.command("config", "set", "sso.groups_header", groups[0])
    node.add_listener(proxy_protocol=True, proxy_trusted=[LOOPBACK])
    node.reload()
    header = f"PROXY TCP4 {LOOPBACK} {LOOPBACK} 1000 2000\r\n".encode()
    rig.refused(whoami(node.admin, [secret, user, groups], preface=header), 401, "PROXY protocol")


def check_proxy(rig: ConsoleRig, port: int, basic_port: int) -> None:
    proxy = f"{LOOPBACK}:{port}"
    claims = {"X-Forwarded-User": "anna", "X-Forwarded-Groups": "mail-admins"}
    rig.refused(request(proxy, "/v1/whoami", headers=claims), 403, "Company login")
    rig.refused(request(proxy, "/v1/users/x", CHANGE, claims | {"Cookie": "session=ben"}, "PUT"),
                403, "ben@example.com has the role support")
    for fields in ({"Origin": "https://other.test"}, {"Origin": "null"},
                   {"Sec-Fetch-Site": "cross-site"}, {"Sec-Fetch-Site": "same-site"}):
        rig.refused(request(proxy, "/v1/users/x", CHANGE, fields | {"Cookie": "session=anna"},
                            "PUT"), 403, "another site")
    rig.equal("the users", rig.relay.get("/v1/users")["users"], [])
    login = {"Authorization": f"Basic {base64.b64encode(b'dora:secret').decode()}"}
    caller = request(f"{LOOPBACK}:{basic_port}", "/v1/whoami", headers=login).json
    rig.equal("a person with a password", (caller["name"], caller["role"]), ("dora", "admin"))


def type_at_end(page: Browser, text: str) -> None:
    page.use("textarea")
    page.value("document.activeElement.setSelectionRange(1e6, 1e6)")
    page.press(text)


def edit_settings(rig: ConsoleRig, page: Browser) -> None:
    page.choose("Edit the settings")
    type_at_end(page, '\n# Our promise\n[delivery]\nexpire = "soon"')
    page.choose("Check and compare")
    page.shows("#faults", "Line", "is not a duration")
    page.check_looks("settings-fault")
    page.choose("Line", "#faults")
    page.press('expire = "3d"')
    rig.relay.command("config", "set", "relay.max_message", "9MB")
    page.choose("Check and compare")
    page.shows("#faults", "meanwhile", 'relay.max_message = "9MB"')
    page.check_looks("settings-conflict")
    type_at_end(page, '\n[relay]\nmax_message = "9MB"')
    page.choose("I have copied them")
    page.choose("Check and compare")
    page.shows("dialog", 'delivery.expire = "3d"', "a, b, c")
    page.lacks("dialog", "max_message")
    page.check_looks("settings-difference")
    page.choose("Store for all nodes")
    page.shows("main", "Stored by anna@example.com")
    rig.check("the comment", "# Our promise" in rig.relays[2].command("config", "show"))


def manage_users(rig: ConsoleRig, page: Browser) -> None:
    port = rig.relays[1].add_submission()
    del rig.relays[1].settings["relay"]["users"]
    rig.relays[1].reload()
    page.choose("Senders", "#menu")
    page.choose("SMTP users")
    page.choose("Add a user")
    page.use("input", "printer")
    page.check_looks("users-add")
    page.press(Keys.ENTER)
    page.shows("dialog", "shown only once")
    page.check_looks("users-password")
    with Client(port) as client:
        client.sign_in("printer", page.text("dialog code").split()[-1])
    page.choose("Close")
    page.choose("Add a user")
    page.use("input", "printer", Keys.ENTER)
    page.shows("dialog", "exists already")
    page.choose("Cancel")
    page.choose("Change stream printer")
    page.use("select", "B")
    page.choose("Save")
    page.shows("#users", "printer", "bulk")
    page.check_looks("users")
    page.choose("Remove printer")
    page.choose("Remove")
    page.shows("#users", "No SMTP user")
    entries = rig.relay.ask("audit --by anna@example.com")["entries"]
    rig.equal("the audit log", [entry["action"] for entry in entries],
              ["removeUser", "putUser", "putUser", "applyConfig"])


@pytest.mark.slow
def test_team_behind_nginx(rig: ConsoleRig) -> None:
    port, basic_port = follow_the_guide(rig)
    with rig.case("only the proxy names people"):
        check_fields(rig)
    with rig.case("through nginx"):
        check_proxy(rig, port, basic_port)
    with rig.case("a person without a role learns why"):
        sign_in(rig, port, "carl").shows("#door", "carl@example.com has no role", "staff")
        rig.page.check_looks("sso-no-role")
    page = sign_in(rig, port, "anna", "cluster/settings")
    page.shows("#who", "anna@example.com", "admin")
    page.shows("#current", "[sso]")
    rig.check("line ends", "[sso]\n" in page.value("document.querySelector('#current').innerText"))
    page.check_looks("sso-settings")
    page.choose("Sign out")
    page.shows("#toasts", "anna@example.com", "sign out there")
    edit_settings(rig, page)
    manage_users(rig, page)
    with rig.case("the proxy's session ends"):
        page.value("document.cookie = 'session=ended; path=/'")
        page.value("location.hash = '#/senders/keys'")
        page.choose("Sign in again")
        page.shows("body", "Company login")
