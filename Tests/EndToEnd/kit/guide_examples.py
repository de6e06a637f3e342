"""The TOML examples of the guides, with the files that they name."""

import re
import textwrap
from collections.abc import Iterator
from pathlib import Path

from kit.certificates import Certificate
from kit.dkim_key import Key
from kit.system import ROOT

FILES = {"blog.token": f"phk_PH{'A' * 18}_{'a' * 40}\n", "example.com.dkim": Key().pem.decode(),
         "shop-app.token": f"phk_PH{'B' * 18}_{'b' * 40}\n", "shop.example.pem": Key().pem.decode(),
         "aliases": "sales: bob@example.com\n", "blocked-networks.txt": "192.0.2.99\n", "users": "",
         "postfix_domains": "lists.example.com OK\n",
         "postfix_lmtp": "staff@lists.example.com lmtp:[127.0.0.1]:8024\n"}
CERTIFICATE = Certificate("relay.example.com")


def blocks(pages: str) -> Iterator[tuple[str, str]]:
    """Yields the page's name and the text, for each TOML block of the pages that match."""
    for page in sorted(ROOT.glob(pages)):
        for block in re.findall(r"```toml\n(.*?) *```", page.read_text(), re.S):
            yield page.stem, textwrap.dedent(block)


def with_files(text: str, folder: Path) -> str:
    """Creates the files that the text names in the folder, and names those instead."""
    pem = CERTIFICATE.pem().decode()

    def create(match: re.Match[str]) -> str:
        path = folder / Path(match[1]).name
        secret = pem if path.suffix in (".pem", ".key") else f"whsec_{'A' * 32}\n"
        path.write_text(FILES.get(path.name, secret))
        return f'"{path}"'

    return re.sub(r'"(/(?:etc|run/secrets|var/lib/mailman3)/[^"]+)"', create, text)


def examples(folder: Path) -> Iterator[tuple[str, str]]:
    """Yields the guide's name and the text. Single keys without a table are left out."""
    for page, text in blocks("Docs/Guides/*.md"):
        if re.search(r"^\[", text, re.M):
            yield page, with_files(text, folder)
