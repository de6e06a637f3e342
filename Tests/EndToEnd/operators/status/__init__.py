"""Metrics, alerts and `cluster status --watch`."""
