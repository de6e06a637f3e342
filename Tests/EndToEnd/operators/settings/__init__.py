"""The settings that a cluster keeps, and the `config` commands."""
