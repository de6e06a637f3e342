"""What the console costs with many accounts, a long queue and a long history."""

import time
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path
from typing import Any

import pytest

from console.browser import DESKTOP
from console.console_rig import ConsoleRig
from kit.node import Node
from kit.system import Failure, wait_for

VIEW_BYTES_MAX = 1_000_000
CONSOLES, CORE_SHARE_MAX = 10, 0.05
RECIPIENTS, BATCH, QUEUE_ROOM = 500, 1000, 10_000_000
# Its mail is in the queue, and it has a tenth of the history.
LARGE = "large"
# The first ten stay open. {id} is a queued message.
VIEWS = [
    "overview", "overview?range=month", "overview?range=day", "providers", "messages",
    "messages/queue", "senders", f"senders/account/{LARGE}", "cluster", "messages/{id}",
    "senders?q=customer-1&sort=queued", "senders/account/customer-1", "senders/keys",
    "senders/webhooks", "senders/domains", "senders/suppressions", "providers/{site}",
    f"messages/queue?account={LARGE}", "messages?account=customer-1", "messages?q=nobody",
    "messages?outcome=failed", "cluster/settings", "cluster/audit"]
FETCHED = "performance.getEntries().filter(one => one.transferSize).map(one => one.transferSize)"


class LargeRig(ConsoleRig):
    defaults = {"nodes": 3, "accounts": 10_000, "queued": 1_000_000, "events": 50_000_000,
                "seconds": 180}

    def configure(self, relay: Node) -> None:
        super().configure(relay)
        relay.settings["relay"]["max_queued_messages"] = QUEUE_ROOM
        relay.settings["node"]["log"] = "warning"
        relay.settings["history"] = {"size": "100GB"}

    def cluster(self) -> None:
        if self.options.nodes > 1:
            super().cluster()


def post(rig: ConsoleRig, path: str, body: dict[str, Any], token: str = "") -> Any:
    """Waits while the cluster is busy or full."""
    fields = {"Authorization": f"Bearer {token}"} if token else {}

    def attempt() -> Any:
        answer = rig.relay.request(path, body, fields)
        if answer.status not in (200, 201, 202, 429, 503):
            raise Failure(f"{path}: {answer.status} {answer.text[:500]}")
        return answer.status < 300 and answer.json

    return wait_for(f"an answer from {path}", attempt)


def in_parallel(work: Callable[[int], object], times: int, threads: int) -> None:
    with ThreadPoolExecutor(threads) as pool:
        list(pool.map(work, range(times)))


def fill(rig: ConsoleRig) -> None:
    """The history is of test mail, and the queue is that of a paused account."""
    sizes = rig.options
    rig.deliver(rig.relay.port)
    names = [LARGE, *(f"customer-{number}" for number in range(1, sizes.accounts))]
    tokens = [""] * len(names)

    def send(number: int, to: list[str]) -> None:
        post(rig, "/v1/messages", {"from": f"app@{names[number]}.test", "to": to, "text": "Hi."},
             tokens[number])

    def add(number: int) -> None:
        name = names[number]
        post(rig, "/v1/accounts", {"name": name, "max_queued_messages": QUEUE_ROOM})
        tokens[number] = post(
            rig, "/v1/keys", {"name": name, "role": "send", "account": name, "test": True})["token"]
        send(number, ["first@far.test"])

    def report(part: str) -> None:
        print(f"filled {part}; the nodes have used {cpu_seconds(rig):.0f} s of CPU", flush=True)

    in_parallel(add, len(names), 16)
    report("the accounts")
    # A recipient has two events: accepted and delivered.
    messages = max(0, sizes.events - sizes.queued - 2 * len(names)) // (2 * RECIPIENTS)
    in_parallel(lambda n: send(n % len(names) if n % 10 else 0, [
        f"r{n}-{k}@d{n % 100}.test" for k in range(RECIPIENTS)]), messages, 4)
    rig.wait_until_empty()
    report("the history")
    post(rig, "/v1/domains", {"domain": f"{LARGE}.test", "account": LARGE, "verified": True})
    post(rig, f"/v1/accounts/{LARGE}/pause", {})
    token = rig.token("send", LARGE)
    in_parallel(lambda n: post(rig, "/v1/messages/batch", {"messages": [
        {"from": f"app@{LARGE}.test", "to": [f"q{k}@d{k % 1000}.test"], "text": "Hi."}
        for k in range(n * BATCH, min(sizes.queued, (n + 1) * BATCH))]}, token),
        -(-sizes.queued // BATCH), 2)
    report("the queue")
    total = rig.relay.get("/v1/stats")["total"]
    queued = rig.relay.get(f"/v1/accounts/{LARGE}")["queued_messages"]
    rig.equal("queued messages", queued, sizes.queued)
    rig.figures.append(f"{rig.relay.get('/v1/accounts?limit=1')['total']:,} accounts, "
                       f"{queued:,} queued, {total['accepted'] + total['delivered']:,} events")


def cpu_seconds(rig: ConsoleRig) -> float:
    """Of all nodes together."""
    return sum(relay.cpu_seconds() for relay in rig.relays)


def read_bytes(rig: ConsoleRig) -> int:
    """What the browser's node has read, from files or their cache."""
    return int(Path(f"/proc/{rig.relay.daemon.process.pid}/io").read_text().split()[1])


def open_anew(rig: ConsoleRig, place: str) -> None:
    """With all of the console's files, and until no more requests follow."""
    page = rig.page
    page.driver.get("about:blank")
    rig.open(place, "admin")
    counts = [-1]

    def is_quiet() -> bool:
        counts.append(len(page.value(FETCHED)))
        return len(counts) > 12 and len(set(counts[-12:])) == 1

    wait_for(f"the requests of {place}", is_quiet)
    rig.equal(f"the warning of {place}", page.text("#stale"), "")


def measure_views(rig: ConsoleRig, places: list[str]) -> None:
    history = sum(file.stat().st_size for file in (rig.relay.data / "history").rglob("*"))
    rig.check("a history", history > 0)
    rig.figures.append(f"the history has {history / 1e6:,.1f} MB")
    for place in places:
        cpu, read = cpu_seconds(rig), read_bytes(rig)
        with rig.case(place):
            open_anew(rig, place)
        sizes = rig.page.value(FETCHED)
        rig.figures.append(
            f"{sum(sizes) / 1000:5.0f} KB in {len(sizes):2} requests, "
            f"{(cpu_seconds(rig) - cpu) * 1000:5.0f} ms of CPU, "
            f"{(read_bytes(rig) - read) / 1e6:7.1f} MB read: {place}")
        rig.check(f"less than 1 MB for {place}", 0 < sum(sizes) < VIEW_BYTES_MAX, sum(sizes))


def core_share(rig: ConsoleRig) -> float:
    cpu, start = cpu_seconds(rig), time.monotonic()
    time.sleep(rig.options.seconds)
    return (cpu_seconds(rig) - cpu) / (time.monotonic() - start)


def measure_consoles(rig: ConsoleRig, places: list[str]) -> None:
    """Each console has a window of its own, since a hidden one does not poll."""
    page, driver = rig.page, rig.page.driver
    driver.get("about:blank")
    first, idle = driver.current_window_handle, core_share(rig)
    windows = []
    for place in places:
        driver.switch_to.new_window("window")
        page.look(DESKTOP, "light")
        open_anew(rig, place)
        windows.append(driver.current_window_handle)
    for window in windows:
        driver.switch_to.window(window)
        page.value("performance.clearResourceTimings(), "
                   "performance.setResourceTimingBufferSize(1e5)")
    busy, polls = core_share(rig), []
    for window, place in zip(windows, places, strict=True):
        driver.switch_to.window(window)
        rig.check(f"that {place} is visible", not page.value("document.hidden"))
        rig.equal(f"the warning of {place}", page.text("#stale"), "")
        polls.append(page.value("performance.getEntriesByType('resource').length"))
        driver.close()
    driver.switch_to.window(first)
    rig.figures.append(f"{len(places)} consoles: {busy - idle:.1%} of a core; all nodes take "
                       f"{idle:.1%} without them. Requests in {rig.options.seconds} s: {polls}")
    rig.check("that the consoles poll", sum(polls) > 0)
    rig.check(f"less than {CORE_SHARE_MAX:.0%} of a core", busy - idle < CORE_SHARE_MAX)


@pytest.mark.measurement
def test_figures(rig: LargeRig) -> None:
    fill(rig)
    names = {"id": rig.relay.get("/v1/queue?limit=1")["messages"][0]["id"],
             "site": rig.relay.get("/v1/sites")["sites"][0]["site"]}
    places = [place.format(**names) for place in VIEWS]
    measure_views(rig, places)
    measure_consoles(rig, places[:CONSOLES])
