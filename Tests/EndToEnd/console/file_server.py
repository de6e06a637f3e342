"""Serves the console's files from this checkout, and passes all else on to a node."""

import contextlib
import http.client
import http.server
import mimetypes
from collections.abc import Iterator
from pathlib import Path

from kit.http_client import request
from kit.system import LOOPBACK, PATIENCE_SECONDS, in_background

FILES = Path(__file__).resolve().parents[3] / "Sources/Control/WebConsole/Files"
OWN_FIELDS = {"connection", "content-length", "transfer-encoding", "date", "server"}


@contextlib.contextmanager
def file_server(node: str, admin: str, port: int = 0) -> Iterator[str]:
    """Gives its address. Files get the header fields of the page at the address `admin`."""
    policies = {page: [(name, value) for name, value in request(admin, page).headers.items()
                       if name.lower() != "content-type"]
                for page in ("/", "/messages/sandbox.html", "/messages/sandbox.html?pictures")}

    class Handler(http.server.BaseHTTPRequestHandler):
        def answer(self, status: int, fields: list[tuple[str, str]], body: bytes) -> None:
            self.send_response(status)
            for name, value in fields:
                if name.lower() not in OWN_FIELDS:
                    self.send_header(name, value)
            self.send_header("Content-Length", str(len(body)))
            self.end_headers()
            self.wfile.write(body)

        def do_GET(self) -> None:
            file = (FILES / (self.path.partition("?")[0].lstrip("/") or "index.html")).resolve()
            # A node that does not answer, and a browser that has left, both end the connection.
            with contextlib.suppress(OSError, http.client.HTTPException):
                if file.is_relative_to(FILES) and file.is_file():
                    kind = ("Content-Type", f"{mimetypes.guess_type(file)[0]}; charset=utf-8")
                    policy = policies.get(self.path, policies["/"])
                    self.answer(200, [*policy, kind], file.read_bytes())
                else:
                    self.pass_on()

        do_POST = do_PUT = do_PATCH = do_DELETE = do_GET

        def pass_on(self) -> None:
            body = self.rfile.read(int(self.headers.get("Content-Length", 0))) or None
            with contextlib.closing(
                    http.client.HTTPConnection(node, timeout=2 * PATIENCE_SECONDS)) as connection:
                connection.request(self.command, self.path, body, dict(self.headers))
                response = connection.getresponse()
                self.answer(response.status, response.getheaders(), response.read())

        def log_message(self, *_: object) -> None:
            pass

    class Server(http.server.ThreadingHTTPServer):
        request_queue_size = 64

    with Server((LOOPBACK, port), Handler) as server:
        in_background(server.serve_forever)
        try:
            yield f"{LOOPBACK}:{server.server_port}"
        finally:
            server.shutdown()
