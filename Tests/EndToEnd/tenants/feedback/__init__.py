"""The tokens, return addresses and unsubscribe links of mail that leaves."""
