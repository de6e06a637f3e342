"""The commands on each page do what the page says. reader.py explains the pages' marks."""

import pytest

from kit.system import run_isolated
from tutorials.reader import GUIDES, PAGES

# The tests of enrollment form clusters with the same commands.
LONG = {"Cluster"}


@pytest.mark.slow
@pytest.mark.own_network
@pytest.mark.parametrize("page", [
    pytest.param(page, marks=[pytest.mark.long] if page in LONG else []) for page in sorted(PAGES)])
def test_page(program: str, page: str) -> None:
    print(run_isolated("tutorials.reader", program, page))


@pytest.mark.long
@pytest.mark.own_network
@pytest.mark.parametrize("page", sorted(name for name in PAGES if PAGES[name] not in GUIDES))
def test_examples_of_the_guides(program: str, page: str) -> None:
    print(run_isolated("tutorials.second_change", program, page))
