"""peers - the SMTP clients and the next host of the training, and the mail between them."""

import asyncio
import base64
import contextlib
import random
import ssl
from dataclasses import dataclass

from author import letters, zipf

SENDER = "client.example"
USER, PASSWORD = "training", "only on loopback"
LARGEST_BYTES = 1 << 20
RETRY_SECONDS = 0.5
DOMAINS = 1000
PIPELINING, CHUNKING = b"250-PIPELINING\r\n", b"250-CHUNKING\r\n"
TEXT = ("your order has left our store and should arrive within three days thank you for the "
        "payment of invoice number please confirm this address or reset password <p> </p>")
WORDS = TEXT.split()
NO_RECIPIENTS = b"554 5.5.1 No valid recipients\r\n"
REFUSALS = {b"<full": b"452 4.2.2 Mailbox full\r\n", b"<nobody": b"550 5.1.1 No such user\r\n"}


@dataclass(frozen=True)
class Habit:
    """How a client talks."""

    per_connection: int
    pipelines: bool = False
    uses_tls: bool = False
    signs_in: bool = False
    is_filtered: bool = False


def bodies(chance: random.Random) -> list[bytes]:
    """Mostly text of a few kilobytes; some have an attachment."""
    def text(lines: int) -> bytes:
        return "".join(" ".join(chance.choices(WORDS, k=11)) + "\r\n"
                       for _ in range(lines)).encode()

    def attached(size: int) -> bytes:
        return text(20) + base64.encodebytes(chance.randbytes(size)).replace(b"\n", b"\r\n")

    return ([text(chance.randint(20, 160)) for _ in range(95)] + ["..Grüße\r\n".encode() + text(50)]
            + [attached(size) for size in (10_000, 30_000, 80_000, 300_000)])


class NextHost:
    """Takes all mail, but for the recipients in REFUSALS."""

    def __init__(self) -> None:
        self.arrived: set[bytes] = set()
        self.handshakes = self.resumed = 0

    async def listen(self, address: str, port: int, offers: bytes,
                     tls: ssl.SSLContext | None) -> int:
        """Returns the port."""
        async def serve(reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
            # The node or the training may end at any time.
            with contextlib.suppress(OSError, asyncio.IncompleteReadError, asyncio.CancelledError):
                await self.converse(reader, writer, offers, tls)
            writer.close()

        server = await asyncio.start_server(serve, address, port, limit=LARGEST_BYTES)
        return int(server.sockets[0].getsockname()[1])

    async def converse(self, reader: asyncio.StreamReader, writer: asyncio.StreamWriter,
                       offers: bytes, tls: ssl.SSLContext | None) -> None:
        writer.write(b"220 next.example ESMTP\r\n")
        recipients: list[bytes] = []
        while line := await reader.readline():
            verb, reply = line[:4], b"250 2.0.0 Ok\r\n"
            if verb == b"EHLO":
                reply = (b"250-next.example\r\n250-SIZE 50000000\r\n" + offers
                         + b"250-STARTTLS\r\n" * bool(tls)
                         + b"250-ENHANCEDSTATUSCODES\r\n250 8BITMIME\r\n")
            elif verb == b"STAR" and tls:
                writer.write(b"220 2.0.0 Ready\r\n")
                await writer.start_tls(tls)
                self.handshakes += 1
                self.resumed += writer.get_extra_info("ssl_object").session_reused
                reply, tls = b"", None
            elif verb == b"MAIL":
                recipients = []
            elif verb == b"RCPT":
                reply = next((text for name, text in REFUSALS.items() if name in line), reply)
                recipients += [line[9:line.index(b">")]] * reply.startswith(b"2")
            elif verb == b"DATA" and not recipients:
                reply = NO_RECIPIENTS
            elif verb == b"DATA":
                writer.write(b"354 Go ahead\r\n")
                await reader.readuntil(b"\r\n.\r\n")
                self.arrived.update(recipients)
            elif verb == b"QUIT":
                return writer.write(b"221 2.0.0 Bye\r\n")
            writer.write(reply)


class Deferred(Exception):
    """A reply of class 4, which a cluster on a busy machine may give."""


class Clients:
    """Send numbered messages."""

    def __init__(self) -> None:
        self.tls = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
        self.tls.check_hostname, self.tls.verify_mode = False, ssl.CERT_NONE
        self.chance = random.Random(1)
        self.bodies = bodies(self.chance)
        self.letters, self.popularity = letters(), zipf(DOMAINS)
        self.sent = self.accepted = 0
        self.awaited: set[bytes] = set()

    def message(self, is_plain: bool) -> tuple[list[bytes], bytes, list[str]]:
        """The commands up to DATA, the content, and the recipients that must get it.

        Plain mail is small and takes a route, without DKIM and TLS. Other mail goes to an MX host.
        """
        self.sent += 1
        sender = f"shop@{'plain.example' if is_plain else SENDER}"
        site, = self.chance.choices(range(DOMAINS), cum_weights=self.popularity)
        domain = "plain.example" if is_plain else f"site{site}.example"
        count = self.chance.choices((1, 3, 30), (95, 4, 1))[0]
        to = [f"reader{self.sent}.{number}@{domain}" for number in range(count)]
        refused = []
        if not is_plain and self.chance.random() < 0.05:
            refused.append(f"{self.chance.choice(('full', 'nobody'))}{self.sent}@{domain}")
        head = f"From: Shop <{sender}>\r\nTo: <{to[0]}>\r\n"
        if refused and self.sent % 2:
            to = []  # the host refuses the whole message
        if self.sent % 10:
            head += "Date: Mon, 5 Jan 2026 10:00:00 +0000\r\n"
            head += f"Message-ID: <{self.sent}@{SENDER}>\r\n"
        if is_plain and self.sent % 2:
            head += "MIME-Version: 1.0\r\nContent-Type: text/html;\r\n charset=utf-8\r\n"
        rest = (b"Subject: Order %d\r\n\r\n" % self.sent + self.chance.choice(self.bodies)
                if is_plain else self.chance.choice(self.letters).content)
        commands = [f"MAIL FROM:<{sender}>", *(f"RCPT TO:<{one}>" for one in to + refused), "DATA"]
        content = head.encode() + rest + b"."
        return [command.encode() for command in commands], content, to

    async def session(self, reader: asyncio.StreamReader, writer: asyncio.StreamWriter,
                      habit: Habit) -> None:
        async def say(*lines: bytes) -> None:
            writer.write(b"".join(line + b"\r\n" for line in lines))
            for _ in lines or ("the greeting",):
                while (reply := await reader.readline())[3:4] == b"-":
                    pass
                if reply[:1] == b"4":
                    raise Deferred
                if reply[:1] not in (b"2", b"3"):
                    raise RuntimeError(f"the relay answered {reply!r}")

        hello = (b"EHLO " if habit.pipelines or habit.uses_tls else b"HELO ") + SENDER.encode()
        await say()
        await say(hello)
        if habit.uses_tls:
            await say(b"STARTTLS")
            await writer.start_tls(self.tls)
            await say(hello)
        if habit.signs_in:
            await say(b"AUTH PLAIN " + base64.b64encode(f"\0{USER}\0{PASSWORD}".encode()))
        for _ in range(habit.per_connection):
            commands, content, to = self.message(is_plain=not habit.uses_tls)
            for group in [commands] if habit.pipelines else [[line] for line in commands]:
                await say(*group)
            await say(content)
            self.accepted += 1
            self.awaited.update(address.encode() for address in to)
        await say(b"QUIT")

    async def attempt(self, place: tuple[str, int], habit: Habit) -> bool:
        reader, writer = await asyncio.open_connection(*place)
        try:
            await self.session(reader, writer, habit)
            return True
        except (Deferred, ConnectionError):  # on a busy machine, a session may time out
            return False
        finally:
            writer.close()

    async def send(self, places: list[tuple[str, int]], habit: Habit, count: int,
                   sessions: int) -> None:
        async def one_after_another(place: tuple[str, int]) -> None:
            for _ in range(max(1, count // habit.per_connection // sessions)):
                while not await self.attempt(place, habit):
                    await asyncio.sleep(RETRY_SECONDS)

        await asyncio.gather(*(one_after_another(places[n % len(places)]) for n in range(sessions)))
