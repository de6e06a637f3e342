"""Mail and reports that can go nowhere."""
