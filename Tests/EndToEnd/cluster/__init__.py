"""What a cluster promises while its nodes fail."""
