"""DANE (RFC 7672) and MTA-STS (RFC 8461). A case is a recipient domain named after its rule."""
