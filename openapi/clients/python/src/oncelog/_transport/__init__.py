"""HTTP connections, proxies, and the limit on uploads."""
