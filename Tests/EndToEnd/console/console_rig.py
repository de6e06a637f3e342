"""The cluster and the browser of one test."""

from console.browser import Browser, chromium
from console.file_server import file_server
from kit.node import TOKEN, Node, start_all
from kit.rig import Rig
from kit.system import LOOPBACK, wait_for

MARKUP = "<img src=x onerror=alert(1)>"
# Text that others may choose, and what the console must show for it.
HOSTILE, HOSTILE_SHOWN = f"{MARKUP}&amp;\u202eabc", f"{MARKUP}&amp;\\u{{202e}}abc"
ZONES = {"a": "east", "b": "west", "c": "north"}


class ConsoleRig(Rig):
    """The nodes a, b and c, each in its own zone. The browser asks a, which has both ports."""

    programs = {"chromium": "chromium", "chromedriver": "chromium-driver"}
    leaves_mail_queued = True

    page: Browser

    def configure(self, relay: Node) -> None:
        relay.settings["node"]["zone"] = ZONES[relay.name]
        relay.settings["delivery"]["retry"] = ["1h"]
        relay.settings["brake"] = {"min_recipients": 100, "pause_bad_mailboxes": "10%"}
        relay.settings["account"] = [{"name": "filed", "users": ["filed"]}]
        relay.settings["account_webhooks"] = {"allow": [LOOPBACK]}

    def begin(self) -> None:
        """Starts the cluster and the browser."""
        self.cluster()
        self.require_token()
        self.relay.add_api()
        self.tokens = {"token": TOKEN}
        for relay in self.relays:
            relay.launch()
        self.page = self.enter_context(chromium(self.folder, self.options.pictures))
        for relay in self.relays:
            relay.wait_until_ready()
        self.url, self.api_url = self.front(self.relay.admin), self.front(self.relay.api)
        self.mend()

    def front(self, address: str, admin: str = "") -> str:
        """The URL of the console at this port; `admin` is that of another node than a."""
        if self.options.files:
            address = self.enter_context(file_server(address, admin or self.relay.admin))
        return f"http://{address}/"

    def token(self, role: str, account: str | None = None) -> str:
        """Of a key that is named as its role. The role "token" is the admin token."""
        name = f"{role}/{account}" if account else role
        if name not in self.tokens:
            body = {"name": role, "role": role} | ({"account": account} if account else {})
            self.tokens[name] = self.relay.request("/v1/keys", body).json["token"]
        return self.tokens[name]

    def open(self, place: str = "", role: str = "admin", account: str | None = None,
             url: str | None = None) -> Browser:
        """Shows `#/PLACE`, signed in with this role."""
        self.page.open(url or self.url, place, self.token(role, account))
        return self.page

    def finish(self) -> None:
        self.equal("errors in the browser", self.page.errors(), [])
        self.failures += self.page.take_flaws()
        self.checks += self.page.checks

    def mend(self) -> None:
        start_all([relay for relay in self.relays if not relay.is_running])
        wait_for("all nodes", lambda: all(
            node["state"] != "unreachable" for node in self.relay.get("/v1/cluster")["nodes"]))
