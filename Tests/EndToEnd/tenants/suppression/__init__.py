"""The suppression lists of the operator and of accounts, and test mail."""
