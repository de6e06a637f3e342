"""A token endpoint as Microsoft and Google document theirs, with introspection (RFC 7662)."""

import contextlib
import dataclasses
import json
import secrets
import socket
import threading
import time
from collections.abc import Callable
from urllib.parse import parse_qsl

from kit.certificates import Certificate
from kit.system import LOOPBACK, Listener, free_port

USER = "relay@shop.test"
CLIENT = "00001111-aaaa-2222-bbbb-3333cccc4444"
SCOPE = "https://outlook.office365.com/.default"


@dataclasses.dataclass
class Answer:
    status: int
    body: bytes
    fields: str = "Content-Type: application/json; charset=utf-8\r\n"


def document(status: int = 200, **members: object) -> Answer:
    return Answer(status, json.dumps(members).encode())


def refusal(status: int, error: str, text: str) -> Answer:
    return document(status, error=error, error_description=(
        f"{text}\r\nTrace ID: {secrets.token_hex(16)}\r\nTimestamp: {time.time()}"))


class Provider:
    """`port` has TLS if there is a certificate. `plain_port` never has."""

    def __init__(self, certificate: Certificate | None = None) -> None:
        # With characters that a form must encode.
        self.secret = f"Q~{secrets.token_hex(12)}+&=% /"
        self.is_secret_expired = False
        # If it is set, it judges the client instead of the secret.
        self.judge_client: Callable[[dict[str, str]], Answer | None] | None = None
        self.lifetime_seconds = 3_599
        # "never": Google. "lenient": Microsoft, where old tokens stay valid. "strict": they do not.
        self.rotation = "strict"
        # Gives an answer instead of the usual one, or None.
        self.fault: Callable[[], Answer | None] = lambda: None
        # Runs when new tokens are valid, but not yet sent.
        self.before_answer: Callable[[], object] = lambda: None
        # Access tokens have no effect at the mail server.
        self.is_mailbox_barred = False
        self.requests: list[dict[str, str]] = []
        # By token, the end of its life.
        self.access: dict[str, float] = {}
        self.refresh: set[str] = set()
        self.issued: list[str] = []
        # Refresh tokens that were sent although they had been replaced.
        self.reused: list[str] = []
        self.expired_uses = 0
        self._replaced: set[str] = set()
        self._lock = threading.Lock()
        self._context = certificate.server_context() if certificate else None
        self.port, self.plain_port = free_port(), free_port()
        self._plain = Listener(LOOPBACK, self.plain_port, self._serve)
        self.listen()

    def listen(self) -> None:
        self._listener = Listener(LOOPBACK, self.port, self._serve_secure)

    def stop_listening(self) -> None:
        self._listener.close()

    def close(self) -> None:
        self._listener.close()
        self._plain.close()

    def consent(self) -> str:
        """A refresh token, as a person gets it by signing in."""
        self.refresh.add(token := self._token("1//0g"))
        return token

    def spent(self) -> list[str]:
        return [form["refresh_token"] for form in self.requests]

    def _token(self, start: str) -> str:
        # Microsoft's are too long for an AUTH command; Google's fit.
        token = start + secrets.token_urlsafe(150 if self.rotation == "never" else 1_400)
        self.issued.append(token)
        return token

    def _grant(self, form: dict[str, str]) -> Answer:
        if self.judge_client:
            if answer := self.judge_client(form):
                return answer
        elif form.get("client_id") != CLIENT or form.get("client_secret") != self.secret:
            return refusal(401, "invalid_client",
                           f"AADSTS7000215: Invalid client secret {form.get('client_secret')}.")
        if self.is_secret_expired:
            return refusal(401, "invalid_client",
                           "AADSTS7000222: The provided client secret keys are expired.")
        members = {}
        if form.get("grant_type") == "refresh_token":
            if (old := form["refresh_token"]) in self._replaced:
                self.reused.append(old)
            if old not in self.refresh:
                return refusal(400, "invalid_grant", "Token has been expired or revoked.")
            if self.rotation != "never":
                members["refresh_token"] = self.consent()
                self._replaced.add(old)
            if self.rotation == "strict":
                self.refresh.remove(old)
        elif form.get("grant_type") != "client_credentials":
            return refusal(400, "unsupported_grant_type", "AADSTS70003: Unsupported grant type.")
        elif form.get("scope") != SCOPE:
            return refusal(400, "invalid_scope", "AADSTS70011: The scope is not valid.")
        self.access[token := self._token("ya29.")] = time.monotonic() + self.lifetime_seconds
        return document(token_type="Bearer", expires_in=self.lifetime_seconds, access_token=token,
                        **members)

    def _answer(self, path: str, form: dict[str, str]) -> Answer:
        if path == "/introspect":
            end = self.access.get(form["token"])
            is_active = end is not None and time.monotonic() < end
            self.expired_uses += end is not None and not is_active
            return document(active=is_active and not self.is_mailbox_barred, username=USER)
        self.requests.append({"path": path, **form})
        if answer := self.fault():
            return answer
        with self._lock:
            answer = self._grant(form)
        self.before_answer()
        return answer

    def _serve_secure(self, connection: socket.socket) -> None:
        with (self._context.wrap_socket(connection, server_side=True) if self._context
              else contextlib.nullcontext(connection)) as secure:
            self._serve(secure)

    def _serve(self, connection: socket.socket) -> None:
        with connection.makefile("rb") as stream:
            if not (first := stream.readline().decode().split()):
                return
            fields = {}
            while line := stream.readline().decode().strip():
                name, _, value = line.partition(":")
                fields[name.lower()] = value.strip()
            body = stream.read(int(fields.get("content-length", 0))).decode()
        is_form = fields.get("content-type") == "application/x-www-form-urlencoded"
        answer = (self._answer(first[1], dict(parse_qsl(body))) if first[0] == "POST" and is_form
                  else refusal(400, "invalid_request", "AADSTS900144: Post a form."))
        connection.sendall(
            f"HTTP/1.1 {answer.status} Answer\r\n{answer.fields}Connection: close\r\n"
            f"Content-Length: {len(answer.body)}\r\n\r\n".encode() + answer.body)
