"""Keys and domains that the settings declare."""
