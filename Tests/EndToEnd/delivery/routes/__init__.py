"""Routes and smart hosts."""
