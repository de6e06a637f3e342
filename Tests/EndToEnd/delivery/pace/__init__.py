"""Throttling at simulated providers, as Docs/Guides/Throttling.md describes it."""
