"""An HTTP client that reports every status instead of raising, and uses no proxy."""

import contextlib
import dataclasses
import http.client
import json
from typing import Any

from kit.system import PATIENCE_SECONDS


@dataclasses.dataclass
class Answer:
    status: int
    headers: http.client.HTTPMessage
    text: str

    @property
    def json(self) -> Any:
        return json.loads(self.text)

    @property
    def id(self) -> str:
        """The queue id of an accepted message."""
        return str(self.json["messages"][0]["id"])


def request(address: str, path: str, body: Any = None, headers: dict[str, str] | None = None,
            method: str | None = None) -> Answer:
    """A GET, or with a body a POST. Without a complete answer it raises OSError.

    A dictionary is sent as JSON. Bytes, or an iterator of them, are sent as a message.
    """
    kind = {} if body is None else {"Content-Type": "message/rfc822"}
    if isinstance(body, dict):
        body, kind = json.dumps(body).encode(), {"Content-Type": "application/json"}
    connection = http.client.HTTPConnection(address, timeout=PATIENCE_SECONDS)
    with contextlib.closing(connection):
        try:
            connection.request(method or ("GET" if body is None else "POST"), path, body,
                               kind | (headers or {}))
            response = connection.getresponse()
            text = response.read().decode(errors="surrogateescape")
            return Answer(response.status, response.headers, text)
        except http.client.HTTPException as error:
            raise ConnectionError(f"{path}: {error!r}") from error
