"""Joining, revocation and renewal, as Docs/Reference/Operations.md describes them."""
