"""A receiver of notifications."""

import json
import threading
from http.server import BaseHTTPRequestHandler, HTTPServer

from kit.rig import Rig
from kit.system import LOOPBACK

TOKEN = "T0KEN-that-only-the-chat-may-see"


class Chat:
    """An incoming webhook that keeps the messages that it accepts."""

    def __init__(self, rig: Rig) -> None:
        self.status = 200
        self.messages: list[dict] = []
        chat = self

        class Handler(BaseHTTPRequestHandler):
            def do_POST(self) -> None:
                message = json.loads(self.rfile.read(int(self.headers["Content-Length"])))
                status = chat.status if self.path == f"/hooks/{TOKEN}" else 404
                if status == 200:
                    chat.messages.append(message)
                self.send_response(status)
                self.end_headers()

            def log_message(self, *_: object) -> None:
                """The usual line on standard error is left out."""

        server = rig.enter_context(HTTPServer((LOOPBACK, 0), Handler))
        threading.Thread(target=server.serve_forever, daemon=True).start()
        rig.callback(server.shutdown)
        self.url = f"http://{LOOPBACK}:{server.server_port}/hooks/{TOKEN}"

    def states(self, label: str) -> list[str]:
        return [problem["state"] for message in list(self.messages)
                for problem in message["problems"] if problem["label"] == label]
