"""Access rules and the rules of listeners, with real clients."""
