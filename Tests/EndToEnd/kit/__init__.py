"""What the end-to-end tests and the benchmarks share. Docs/Internals/Testing.md has an example."""
