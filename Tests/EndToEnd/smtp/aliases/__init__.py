"""Aliases, copies and the fixed sender."""
