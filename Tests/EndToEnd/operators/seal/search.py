"""Finds known secrets in files: raw, in hex, in Base64, and after decompression."""

import base64
import ctypes
import re
from collections.abc import Iterator

LZ4, ZSTD = ctypes.CDLL("liblz4.so.1"), ctypes.CDLL("libzstd.so.1")
ZSTD.ZSTD_findFrameCompressedSize.restype = ZSTD.ZSTD_decompress.restype = ctypes.c_ssize_t
CONTENT_BYTES_MAX = 1 << 20
ZSTD_FRAME = re.compile(rb"\x28\xb5\x2f\xfd")
# The stored length, the content length and the checksum of a block.
LZ4_BLOCK = re.compile(rb"(?=((?!\0\0)..\0\0)((?!\0{4})..[\0\1]\0)....)", re.DOTALL)


def spellings(secret: bytes) -> list[bytes]:
    """Base64 depends on the offset of the secret, and its ends on the bytes around it."""
    shifted = [base64.b64encode(bytes(offset) + secret)[4:-4] for offset in range(3)]
    return [secret, secret.hex().encode(), secret.hex().upper().encode(), *shifted,
            *(text.replace(b"+", b"-").replace(b"/", b"_") for text in shifted)]


def contents(file: bytes) -> Iterator[bytes]:
    """The file, and whatever in it can be decompressed."""
    yield (file := file.rstrip(b"\0") + bytes(64))
    out = ctypes.create_string_buffer(CONTENT_BYTES_MAX)
    for match in ZSTD_FRAME.finditer(file):
        frame = file[match.start():match.start() + CONTENT_BYTES_MAX]
        size = ZSTD.ZSTD_findFrameCompressedSize(frame, ctypes.c_size_t(len(frame)))
        if size > 0 and (count := ZSTD.ZSTD_decompress(
                out, ctypes.c_size_t(len(out)), frame, ctypes.c_size_t(size))) > 0:
            yield ctypes.string_at(out, count)
    for match in LZ4_BLOCK.finditer(file):
        stored, length = (int.from_bytes(group, "little") for group in match.groups())
        block = file[match.start() + 12:match.start() + 12 + stored]
        if LZ4.LZ4_decompress_safe(block, out, len(block), length) == length:
            yield ctypes.string_at(out, length)


def search(file: bytes, secrets: dict[str, bytes]) -> set[str]:
    """The names of those that the file has."""
    wanted = [(name, text) for name, secret in secrets.items() for text in spellings(secret)]
    return {name for content in contents(file) for name, text in wanted if text in content}
