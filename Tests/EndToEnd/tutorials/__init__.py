"""The commands of the manual's tutorials."""
