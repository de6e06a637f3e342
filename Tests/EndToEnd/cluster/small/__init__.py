"""Nodes with little memory, or a small disk."""
