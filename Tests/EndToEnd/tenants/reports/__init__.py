"""The bounces and complaints that come by mail."""
