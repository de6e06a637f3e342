"""Nodes that join and leave by themselves."""
