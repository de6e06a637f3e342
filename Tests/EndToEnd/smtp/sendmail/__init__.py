"""The sendmail command and its drop folder."""
