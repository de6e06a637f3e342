"""`import postfix`, compared with a real Postfix."""
