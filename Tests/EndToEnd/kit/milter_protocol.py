"""The milter protocol from the filter's side, with the numbers of libmilter's mfdef.h."""

import struct

# The relay's commands. STAGES has those of one message, in their order.
CONNECT, HELO, MAIL, RCPT, DATA, HEADER, END_OF_HEADER, BODY, END = STAGES = tuple("CHMRTLNBE")
NEGOTIATE, MACROS, ABORT, QUIT, QUIT_NC = "O", "D", "A", "Q", "K"
NAMES = dict(zip(STAGES, ("connect", "HELO", "MAIL", "RCPT", "DATA", "header", "end of header",
                          "body", "end of message"), strict=True))

# Flags with which a filter leaves a stage out, or promises not to answer it.
LEAVE_OUT = {CONNECT: 0x1, HELO: 0x2, MAIL: 0x4, RCPT: 0x8, BODY: 0x10, HEADER: 0x20,
             END_OF_HEADER: 0x40, DATA: 0x200}
NO_REPLY = {HEADER: 0x80, CONNECT: 0x1000, HELO: 0x2000, MAIL: 0x4000, RCPT: 0x8000, DATA: 0x10000,
            END_OF_HEADER: 0x40000, BODY: 0x80000}
ONLY_END = sum(LEAVE_OUT.values())
MAY_SKIP, EXACT_SPACES = 0x400, 0x100000
ALL_CHANGES, CHANGES_OF_VERSION_2 = 0x1FF, 0x3F
MACRO_STAGES = {CONNECT: 0, HELO: 1, MAIL: 2, RCPT: 3, DATA: 4, END: 5, END_OF_HEADER: 6}
CHUNK_BYTES = 65_535


def number(value: int) -> bytes:
    return struct.pack(">I", value)


def strings(*texts: str) -> bytes:
    return b"".join(text.encode() + b"\0" for text in texts)


def packet(command: str, data: bytes = b"") -> bytes:
    return number(len(data) + 1) + command.encode() + data


CONTINUE, ACCEPT, REJECT, TEMPFAIL, DISCARD, SKIP, PROGRESS = map(packet, "cartdsp")


def reply(*lines: str) -> bytes:
    return packet("y", strings("\r\n".join(lines)))


def quarantine(reason: str) -> bytes:
    return packet("q", strings(reason))


def add_field(name: str, value: str) -> bytes:
    return packet("h", strings(name, value))


def insert_field(position: int, name: str, value: str) -> bytes:
    return packet("i", number(position) + strings(name, value))


def change_field(occurrence: int, name: str, value: str) -> bytes:
    """An empty value deletes the field."""
    return packet("m", number(occurrence) + strings(name, value))


def replace_body(body: bytes, chunk_bytes: int = CHUNK_BYTES) -> bytes:
    return b"".join(packet("b", body[start:start + chunk_bytes])
                    for start in range(0, max(1, len(body)), chunk_bytes))


def change_sender(*words: str) -> bytes:
    return packet("e", strings(*words))


def add_recipient(address: str, *options: str) -> bytes:
    return packet("2" if options else "+", strings(address, *options))


def delete_recipient(address: str) -> bytes:
    return packet("-", strings(address))
