"""The users that a cluster keeps, and how commands find their node."""
