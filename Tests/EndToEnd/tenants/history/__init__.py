"""Events, traces and the search, as Docs/Reference/Events.md describes them."""
