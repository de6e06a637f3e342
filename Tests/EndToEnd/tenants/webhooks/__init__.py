"""The webhooks of accounts and of the settings."""
