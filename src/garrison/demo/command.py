"""`garrison demo`: runs the demonstration, prints the result, and stops all processes."""

from __future__ import annotations

import argparse
import shutil
import subprocess
import time
from collections.abc import Sequence
from pathlib import Path

from garrison.demo.stage import DemoFailed, DemoStage
from garrison.demo.walkthrough import Walkthrough


def add_arguments(parser: argparse.ArgumentParser) -> None:
    """Add the options of `garrison demo`."""
    parser.add_argument(
        "--folder",
        default="demo-home",
        help="folder for the nodes and agents; its content is deleted first (default: %(default)s)",
    )
    parser.add_argument(
        "--log", type=Path, metavar="FILE", help="log lines that an agent sends (default: generated lines)"
    )
    parser.add_argument(
        "--feeds",
        type=Path,
        metavar="FOLDER",
        help="advisories as for feeds build --from (default: a small feed of the demonstration)",
    )
    parser.add_argument("--verbose", action="store_true", help="print every command and its output")
    parser.add_argument(
        "--keep",
        action="store_true",
        help="leave all nodes and agents running; they then also report this computer's processes and settings",
    )


def run(arguments: argparse.Namespace) -> int:
    """Run the demonstration; return 1 when a step fails."""
    folder = Path(arguments.folder).absolute()
    stage = DemoStage(folder, arguments.verbose)
    walkthrough = Walkthrough(stage, arguments.log, arguments.feeds, arguments.keep)
    walkthrough.stop_all()
    shutil.rmtree(folder, ignore_errors=True)
    folder.mkdir(parents=True)
    began = time.monotonic()
    failure = None
    try:
        walkthrough.run_all_steps()
    except (DemoFailed, OSError, subprocess.TimeoutExpired) as error:
        failure = str(error)
    except KeyboardInterrupt:
        failure = "interrupted"
    finally:
        stage.end_step()
        console = walkthrough.describe_console_login()
        if not arguments.keep:
            walkthrough.stop_all()
    stage.print_text("")
    for title, seconds in stage.timings:
        stage.print_verbose(f"  {seconds:5.1f} s  {title}")
    print(f"The demo took {time.monotonic() - began:.0f} s. Its logs and alerts stay in {arguments.folder}/.")
    if not arguments.verbose:
        print("make demo VERBOSE=1 prints every command and its output.")
    if not arguments.keep:
        print("make demo KEEP=1 leaves the cluster running, with its web console.")
    else:
        print(f"Everything runs on. Console: {console}")
        print(f"Look around with {folder}/master/bin/cluster_control -l; end it with:")
        print(f"  for each in {folder}/*/bin/garrison-control; do $each stop; done")
        if (pid_file := folder / "balancer/nginx.pid").exists():
            print(f"  kill $(cat {pid_file})")
    print(f"\nVerdict: {format_demo_verdict(failure, stage.skipped)}")
    return 0 if failure is None else 1


def format_demo_verdict(failure: str | None, skipped_steps: Sequence[str]) -> str:
    """Return the demo's final verdict as one line: FAILED with the reason, INCOMPLETE with the skipped steps, or
    PASSED.
    """
    if failure is not None:
        return f"FAILED: {failure}"
    return (
        f"INCOMPLETE: skipped {' and '.join(skipped_steps)}; the other steps passed"
        if skipped_steps
        else "PASSED"
    )
