"""The native core, as all other modules import it. `native/garrison_core.pyi` documents its names.

The import raises `Refused` with the remedy if the core is missing, or does not belong to this Python code. An agent
never imports this module.
"""

from __future__ import annotations

import zlib
from pathlib import Path

from garrison.core import version
from garrison.core.errors import Refused

SOURCES = Path(__file__).resolve().parents[3] / "native"
"""The core's crate, if this code runs from a checkout."""


def compute_checksum(crate: Path) -> str:
    """Return the checksum of the core's sources, as `native/build.rs` computes it."""
    paths = [crate / name for name in ("Cargo.lock", "Cargo.toml", "garrison_core.pyi")]
    checksum = 0
    for path in sorted([*paths, *(crate / "src").rglob("*.rs")]):
        checksum = zlib.crc32(path.read_bytes(), checksum)
    return f"{checksum:08x}"


def require_core(crate: Path = SOURCES) -> None:
    """Raise `Refused` with the remedy, unless the installed core fits."""
    is_checkout = (crate / "Cargo.toml").exists()
    remedy = (
        f"run {crate.with_name('scripts')}/bootstrap"
        if is_checkout
        else f"install the wheel garrison_core-{version.GARRISON} beside Garrison's own, as docs/install.md says"
    )
    try:
        import garrison_core
    except ImportError as error:
        raise Refused(
            f"this command needs Garrison's native core, which does not load ({error}): {remedy}"
        ) from None
    if garrison_core.VERSION != version.GARRISON:
        raise Refused(f"the native core is that of Garrison {garrison_core.VERSION}: {remedy}")
    if is_checkout and compute_checksum(crate) != garrison_core.SOURCE_CHECKSUM:
        raise Refused(f"the native core was built from other sources than those in {crate}: {remedy}")


require_core()

from garrison_core import *  # noqa: E402, F403
