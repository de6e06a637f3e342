"""posthouse dev."""
