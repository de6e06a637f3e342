"""What all views share: sign-in, roles, URLs, the keyboard, and the files themselves."""

import json

import pytest
from selenium.webdriver import Keys

from console.browser import DESKTOP
from console.console_rig import HOSTILE, HOSTILE_SHOWN, ConsoleRig
from console.file_server import FILES, file_server
from kit.http_client import request
from kit.node import TOKEN, Node
from kit.system import wait_for
from operators.dev.dev_rig import start_dev

SECTIONS = ["Overview", "Providers", "Messages", "Senders", "Cluster"]
# With a module of the console and a function: what the function gives for it.
WITH = "import(arguments[0]).then({})"


def files(rig: ConsoleRig) -> None:
    preview = request(rig.relay.admin, "/messages/sandbox.html?pictures")
    rig.check("no remote pictures", "http" not in preview.headers["Content-Security-Policy"])
    policy = request(rig.relay.admin, "/").headers["Content-Security-Policy"]
    rig.check("a strict policy", "default-src 'none'" in policy and "unsafe" not in policy, policy)
    if rig.options.files:
        return
    for file in FILES.rglob("*.*"):
        path = f"/{file.relative_to(FILES)}".removesuffix("index.html")
        rig.check(f"{path} in the program as in the checkout",
                  request(rig.relay.admin, path).text == file.read_text())


def sign_in(rig: ConsoleRig) -> None:
    page = rig.page
    page.open(rig.url, "cluster")
    page.shows("#door", "API key or admin token", "This node is accepting mail")
    rig.equal("sections without a key", page.count("#menu"), 0)
    for token, words in (("wrong", "the admin token is missing or wrong"),
                         (rig.token("metrics"), "role metrics may not read")):
        page.use("#token", token, Keys.ENTER)
        page.shows("#door .notice", words[1:])
    page.check_looks("sign-in")
    page.use("#token", TOKEN, Keys.ENTER)
    page.shows("#menu", *SECTIONS)
    page.shows("h1", "Cluster")
    page.choose("Sign out")
    page.shows("#door", "API key or admin token")
    rig.equal("the token afterwards", page.value("localStorage.length"), 0)

    key = rig.relay.request("/v1/keys", {"name": "anna", "role": "read"}).json
    page.driver.get(f"{rig.url}#key={key['token']}")
    page.shows("#who", "anna", "read")
    rig.equal("the URL of a link with a key", page.place, "overview")
    rig.relay.request(f"/v1/keys/{key['id']}", method="DELETE")
    page.shows("#door .notice", "revoked")


def other_tabs(rig: ConsoleRig) -> None:
    page = rig.page
    page.open(rig.url)
    page.use("#token", rig.token("support"), Keys.ENTER)
    page.shows("h1", "Messages")
    first = page.driver.current_window_handle
    page.driver.switch_to.new_window("tab")
    page.look(DESKTOP, "light")
    page.driver.get(f"{rig.url}#/messages")
    page.shows("#who", "support")
    page.choose("Sign out")
    page.shows("#door", "Sign in")
    page.driver.close()
    page.driver.switch_to.window(first)
    page.shows("#door", "Sign in")


def development(rig: ConsoleRig) -> None:
    node = Node(rig.program, rig.folder, "dev")
    rig.callback(node.kill)
    start_dev(node, "--data", str(node.data))
    rig.page.open(rig.front(node.admin, node.admin))
    rig.page.shows("#who", "No mail is delivered")
    node.send("jo@far.test", header="Subject: Your code")
    rig.page.shows("main", "Your code")
    rig.page.check_looks("development")


def keyboard(rig: ConsoleRig) -> None:
    page = rig.open("overview", "operate")
    page.press(Keys.TAB, Keys.ENTER)
    rig.equal("the focus after the first button", page.value("document.activeElement.tagName"),
              "MAIN")
    page.press("/", "a+b/c@example.org", Keys.ENTER)
    page.shows("h1", "Messages")
    rig.check("the search in the URL", "q=a%2Bb%2Fc%40example.org" in page.place, page.place)
    page.driver.back()
    page.shows("h1", "Overview")
    rig.open("nowhere/%zz", "operate").shows("main", "No such page")
    origins = page.value("performance.getEntriesByType('resource').map(one => one.name)")
    rig.equal("files from elsewhere", [url for url in origins if not url.startswith(rig.url)], [])


def text_stays_text(rig: ConsoleRig) -> None:
    page = rig.open("nowhere", "operate")
    shown = page.value(WITH.format("""({h}) => {
        const made = h("p", {title: arguments[1]}, arguments[1], [0, null, false]);
        return [made.title, made.textContent, made.children.length]; }"""),
        "./core/dom.js", HOSTILE)
    rig.equal("an element", shown, [HOSTILE_SHOWN, f"{HOSTILE_SHOWN}0", 0])
    rig.equal("characters without width", page.value(WITH.format(
        r"({visible}) => visible('a\u200b\u{e0041}')"), "./core/dom.js"), r"a\u{200b}\u{e0041}")
    rig.equal("an address that looks like an option", page.value(WITH.format(
        "({operand}) => operand('--list=x@y.test')"), "./core/format.js"), "-- --list=x@y.test")
    kept = page.value(WITH.format("""({h, update}) => {
        const place = document.querySelector("main").appendChild(h("div"));
        const draw = number => update(place, h("p", "same"), h("p", number, h("button", "Go")));
        draw(1);
        const first = place.firstChild;
        place.querySelector("button").focus();
        draw(2);
        return [place.firstChild === first, document.activeElement.parentNode.textContent]; }"""),
        "./core/dom.js")
    rig.equal("what a poll keeps, and where the focus is", kept, [True, "2Go"])


def wrong_clock(rig: ConsoleRig) -> None:
    hours = rig.open("nowhere", "operate").value(WITH.format("""async ({nodeTime, request}) => {
        const now = Date.now;
        Date.now = () => now() - 5 * 3600000;
        await request("GET", "/v1/whoami");
        const error = nodeTime() - now();
        Date.now = now;
        return Math.round(Math.abs(error) / 3600000); }"""), "./core/api.js")
    rig.equal("the error of the console's time, in hours", hours, 0)


def hidden_tab(rig: ConsoleRig) -> None:
    runs = rig.open("nowhere", "operate").value(WITH.format("""async ({View}) => {
        const [view, counts] = [new View(""), []];
        // Timers fire in order, so a poll that was due has run when this one has.
        const note = async () => {
          await new Promise(done => setTimeout(done, 20));
          counts.push(runs);
        };
        let [runs, isHidden] = [0, true];
        Object.defineProperty(document, "hidden", {get: () => isHidden, configurable: true});
        await view.every(1, async () => ++runs === 3 && view.ending.abort());
        await note();
        isHidden = false;
        document.dispatchEvent(new Event("visibilitychange"));
        while (runs < 3) await new Promise(done => setTimeout(done));
        await note();
        delete document.hidden;
        return counts; }"""), "./core/view.js")
    rig.equal("polls while hidden, and until the view has ended", runs, [1, 3])


def without_token(rig: ConsoleRig) -> None:
    """A node alone, on whose port root needs no token. At the end it is killed."""
    alone = Node(rig.program, rig.folder, "alone", rig.host.port, rig.dns.port)
    rig.callback(alone.kill)
    alone.start()
    url, page = rig.front(alone.admin, alone.admin), rig.page
    post = ("fetch(arguments[0], {method: 'POST', mode: arguments[1], body: arguments[2], headers:"
            " {'Content-Type': 'application/json'}}).then(answer => answer.status, () => 'failed')")
    mail = json.dumps({"from": "", "to": [rig.recipient()], "text": "Hi."})
    rig.equal("errors so far", page.errors(), [])
    with file_server(alone.admin, alone.admin) as other:
        page.driver.get(f"http://{other}/livez")
        rig.equal("POSTs of another site", [page.value(post, f"{alone.url}/v1/messages", mode, mail)
                                            for mode in ("cors", "no-cors")], ["failed", 0])
    wait_for("the browser's refusal", lambda: any("CORS" in error for error in page.errors()))
    if not rig.options.files:
        page.open(url.replace("127.0.0.1", "proxy.test"))
        page.shows("#door", "API key or admin token")
    page.open(url)
    page.shows("body", "read-only", "Ready for mail", "No node to spare")
    page.check_looks("overview-new")
    rig.equal("a POST of the console", page.value(post, "v1/messages", "cors", mail), 403)
    rig.equal("accepted mail", alone.events(event="accepted"), [])
    alone.kill()
    page.shows("#stale", "does not answer")
    wait_for("no answers", lambda: page.text(".overview-answer h2").split() == ["Unknown"] * 2)


@pytest.mark.slow
def test_frame(rig: ConsoleRig) -> None:
    for case in (files, sign_in, other_tabs, development, keyboard, text_stays_text, wrong_clock,
                 hidden_tab, without_token):
        with rig.case(case.__name__):
            case(rig)
