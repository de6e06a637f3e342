"""The pytest plugins that select, order and run the tests."""
