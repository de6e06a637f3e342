"""The statistics and the brake."""
