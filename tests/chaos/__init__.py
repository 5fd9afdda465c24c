"""Tests a real cluster under real faults: killed and frozen processes, split and slow networks, full disks."""
