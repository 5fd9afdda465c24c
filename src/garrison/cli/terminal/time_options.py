"""The types of options that take a time or a duration; `core.times` has the forms."""

from __future__ import annotations

import argparse
import time

from garrison.core.times import parse_duration, parse_time


def duration_option(text: str) -> float:
    """Return the seconds of a duration."""
    try:
        return parse_duration(text)
    except ValueError as error:
        raise argparse.ArgumentTypeError(str(error)) from None


def time_option(text: str) -> str:
    """Return a valid time unchanged, so that the node's clock decides what `now` and `7d` mean."""
    try:
        parse_time(text, time.time())
    except ValueError as error:
        raise argparse.ArgumentTypeError(str(error)) from None
    return text
