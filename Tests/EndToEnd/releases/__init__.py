"""What earlier releases have stored, and the choice of Swift."""
