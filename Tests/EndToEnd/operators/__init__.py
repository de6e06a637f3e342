"""The features that operators use."""
