"""Routes that sign in with tokens."""
