"""Nodes are killed under an application that retries. Afterwards all records must agree."""
