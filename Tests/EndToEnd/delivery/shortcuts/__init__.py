"""BDAT, resumed TLS sessions and saved lookups must cost no mail and no safety."""
