"""Showing and erasing one address, as Docs/Guides/PersonalData.md describes it."""
