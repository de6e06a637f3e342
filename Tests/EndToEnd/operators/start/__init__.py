"""The first steps: a relay without a file, setup, doctor and config refresh."""
