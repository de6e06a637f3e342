"""`posthouse demo` in a terminal, with a real Prometheus."""
