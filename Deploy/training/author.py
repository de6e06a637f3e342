"""author - mail as applications send it, for the training and for the benchmark real-mail."""

import base64
import itertools
import quopri
import random
from dataclasses import dataclass


@dataclass(frozen=True)
class Letter:
    # Lacks From, To, Date and Message-ID. No line begins with a dot.
    content: bytes
    # The same for POST /v1/messages; empty if there is an attachment.
    members: dict[str, object]


def zipf(count: int) -> list[float]:
    return list(itertools.accumulate(1 / rank for rank in range(1, count + 1)))


class Author:
    """Writes mail from made-up words, which are as unevenly frequent as real ones."""

    def __init__(self) -> None:
        self.chance = random.Random(1)
        letters = "eeeeeetttttaaaaooooiiinnnsssrrrhhllddccuumfpgwybvk" * 4 + "äé"
        self.words = ["".join(self.chance.choices(letters, k=self.chance.randint(2, 9)))
                      for _ in range(8000)]
        self.weights = zipf(len(self.words))

    def text(self, count: int) -> str:
        words = self.chance.choices(self.words, cum_weights=self.weights, k=count)
        return " ".join(words).capitalize() + "."

    def link(self) -> str:
        token = base64.urlsafe_b64encode(self.chance.randbytes(72)).decode()
        return f"https://click.shop.example/c/{token}?utm_source=newsletter&utm_medium=email"

    def section(self) -> tuple[str, str]:
        title, words, link = self.text(5), self.text(self.chance.randint(20, 70)), self.link()
        size, colour = self.chance.randint(12, 28), self.chance.choice(["333333", "1a73e8"])
        font = "font-family: 'Helvetica Neue', Helvetica, Arial, sans-serif;"
        return f"{title}\n{words}\n{link}\n\n", f"""\
    <table role="presentation" width="100%" cellpadding="0" cellspacing="0" border="0">
      <tr>
        <td align="left" valign="top" style="padding: {size}px 24px; \
mso-line-height-rule: exactly;">
          <img src="https://img.shop.example/{self.chance.randbytes(12).hex()}.jpg" width="552" \
alt="{title}" style="display: block; border: 0; outline: none; max-width: 100%; height: auto;">
          <h2 style="margin: 0 0 8px; {font} font-size: {size}px; color: #{colour};">{title}</h2>
          <p style="margin: 0; {font} font-size: 16px; line-height: 24px;">{words}</p>
          <a href="{link}" target="_blank" style="display: inline-block; padding: 12px 20px; \
border-radius: 4px; background-color: #{colour}; color: #ffffff; {font}">{self.text(2)}</a>
        </td>
      </tr>
    </table>
"""

    def write(self, size: int, attachment: int) -> Letter:
        """Both sizes are in bytes."""
        text, html = "", "<!DOCTYPE html>\n<html>\n  <body>\n"
        while (len(text) + len(html)) * 1.1 + 700 < size:
            more = self.section()
            text, html = text + more[0], html + more[1]
        html += "  </body>\n</html>\n"
        subject = self.text(6).encode("ascii", "ignore").decode()
        fields = {"List-Unsubscribe": f"<{self.link()}>",
                  "List-Unsubscribe-Post": "List-Unsubscribe=One-Click"} if size > 10_000 else {}
        body = 'Content-Type: multipart/alternative; boundary="=_a"\n\n'
        for kind, part in (("plain", text), ("html", html)):
            body += (f"--=_a\nContent-Type: text/{kind}; charset=utf-8\n"
                     "Content-Transfer-Encoding: quoted-printable\n\n"
                     + quopri.encodestring(part.encode()).decode().replace("\n.", "\n=2E"))
        body += "--=_a--\n"
        if attachment:
            body = (f'Content-Type: multipart/mixed; boundary="=_m"\n\n--=_m\n{body}--=_m\n'
                    "Content-Type: application/pdf\nContent-Transfer-Encoding: base64\n"
                    'Content-Disposition: attachment; filename="invoice.pdf"\n\n'
                    + base64.encodebytes(self.chance.randbytes(attachment)).decode() + "--=_m--\n")
        header = {"Subject": subject, **fields, "MIME-Version": "1.0"}
        whole = "".join(f"{name}: {value}\n" for name, value in header.items()) + body
        return Letter(whole.replace("\n", "\r\n").encode(), {} if attachment else
                      {"subject": subject, "text": text, "html": html, "headers": fields})


def letters() -> list[Letter]:
    """60 newsletters, 38 notices and 2 invoices, which are the same at each call."""
    author = Author()
    kinds = [(30_000 + 50_000 * n // 59, 0) for n in range(60)]
    kinds += [(5000, 0)] * 38 + [(5000, 500_000)] * 2
    return [author.write(*kind) for kind in kinds]
