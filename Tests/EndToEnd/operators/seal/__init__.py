"""Sealed secrets and the seal key."""
