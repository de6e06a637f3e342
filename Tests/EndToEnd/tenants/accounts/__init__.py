"""The accounts that the cluster manages."""
