"""Amazon SES's API, with the clients that applications use."""
