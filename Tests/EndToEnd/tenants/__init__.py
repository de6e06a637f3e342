"""The features that accounts and their applications use."""
