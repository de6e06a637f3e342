"""One node fails where others succeed."""
