"""Copies and voters over zones."""
