"""A newsletter's issues, from an unchanged program to its readers and back."""
