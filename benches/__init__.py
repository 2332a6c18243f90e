"""Benchmarks of rmq-lite. `python3 -m benches --help` lists the commands, and docs/performance.md explains the method."""
