"""Milters, as Docs/Guides/Rules.md#milters describes them."""
