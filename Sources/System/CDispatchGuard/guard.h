// guard.h - empty: importing this module only links it. See guard.c.
