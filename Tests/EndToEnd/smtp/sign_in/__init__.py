"""Who may relay: Dovecot, the file of users, client certificates and XCLIENT."""
