"""The port for applications, what an account's key can reach, and the OpenAPI description."""
