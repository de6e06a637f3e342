"""Domains and the DKIM keys that a cluster keeps. dkimpy verifies the signatures."""
