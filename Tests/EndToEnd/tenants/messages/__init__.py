"""Sending by HTTP, and scheduling."""
