"""Mail goes in and comes out: plain sessions, odd ones, and the limits of a node."""
