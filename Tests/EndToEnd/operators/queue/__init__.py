"""Standing rules, and the queue's verbs by account."""
