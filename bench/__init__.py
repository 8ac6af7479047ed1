"""The benchmarks: `speed` for what users wait for, and `growth` for how costs scale. They need Linux.

See docs/design/performance.md.
"""
