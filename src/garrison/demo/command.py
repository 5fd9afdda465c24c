"""`garrison demo`: runs the demonstration, prints the result, and stops all processes."""

from __future__ import annotations

import argparse
import shutil
import time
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
        "--log", metavar="FILE", help="log lines that an agent sends (default: generated lines)"
    )
    parser.add_argument(
        "--feeds",
        type=Path,
        metavar="FOLDER",
        help="advisories for the step about vulnerabilities, as for feeds build",
    )
    parser.add_argument(
        "--keep",
        action="store_true",
        help="leave all nodes and agents running; they then also report this computer's processes and settings",
    )


def run(arguments: argparse.Namespace) -> int:
    """Run the demonstration; return 0 when every step succeeds."""
    folder = Path(arguments.folder).absolute()
    log = Path(arguments.log) if arguments.log else None
    walkthrough = Walkthrough(
        DemoStage(folder), log if log is not None and log.is_file() else None, arguments.feeds, arguments.keep
    )
    walkthrough.end()
    shutil.rmtree(folder, ignore_errors=True)
    folder.mkdir(parents=True)
    began = time.monotonic()
    verdict, console = "PASSED", None
    try:
        walkthrough.play()
    except (DemoFailed, OSError) as error:
        verdict = f"FAILED: {error}"
    except KeyboardInterrupt:
        verdict = "FAILED: interrupted"
    finally:
        walkthrough.stage.end_step()
        console = walkthrough.console()
        if not arguments.keep:
            walkthrough.end()
    for title, seconds in walkthrough.stage.timings:
        print(f"  {seconds:5.1f} s  {title}")
    print(f"  {time.monotonic() - began:5.1f} s  in all")
    if not arguments.keep:
        print(f"\nConsole: {console}  (it ended with the demo: make demo KEEP=1 leaves it open)")
    print(f"\nVerdict: {verdict}")
    if arguments.keep:
        print(f"Everything runs on. Console: {console}")
        print(f"Look around with {folder}/master/bin/cluster_control -l; end it with:")
        print(f"  for each in {folder}/*/bin/garrison-control; do $each stop; done")
        if (pid_file := folder / "balancer/nginx.pid").exists():
            print(f"  kill $(cat {pid_file})")
    return 0 if verdict == "PASSED" else 1
