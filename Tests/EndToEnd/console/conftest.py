"""Each test of the console begins with a running cluster and an open browser."""

from collections.abc import Iterator

import pytest


@pytest.fixture(autouse=True)
def open_browser(rig, request: pytest.FixtureRequest) -> Iterator[None]:
    rig.begin()
    yield
    # With --pictures, this one shows where a test has failed.
    rig.page.picture(f"end-of-{request.node.name}")
