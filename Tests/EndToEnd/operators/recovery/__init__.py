"""Damaged data directories: what a start says, and what a backup saves."""
