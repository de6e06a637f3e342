"""Dante and MicroSocks. Each sends from its own address, so mail that left directly shows."""
