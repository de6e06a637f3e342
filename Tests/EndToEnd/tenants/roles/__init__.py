"""The roles platform and support."""
