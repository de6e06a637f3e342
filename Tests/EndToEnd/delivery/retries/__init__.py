"""Retries, and the reports that senders get."""
