"""Asks the installed server what it makes of settings that are not installed yet. It changes nothing."""
from __future__ import annotations

import contextlib
import json
import os
import re
import subprocess
import tempfile
from typing import Any, NamedTuple

# /tmp is often too small for a rehearsal.
_BASE = {"PATH": "/usr/local/bin:/usr/bin", "TMPDIR": "/var/tmp"}
_ALL_WARNINGS = {"ETCD_LOG_LEVEL": "warn", "ETCD_LOG_FORMAT": "json"}
_FULL_PERCENT = 85  # from which `quoratectl status` warns


class Verdict(NamedTuple):
    error: str
    warnings: dict[str, str]  # each by its text without line numbers
    quota: float  # 0: unknown


def _reason_of(log: str) -> str:
    """The last line of a failed start names the cause."""
    last = (log.strip().splitlines() or ["it has printed no reason"])[-1]
    with contextlib.suppress(ValueError, TypeError, KeyError):
        return str(json.loads(last)["error"])
    return last


def _warnings_of(log: str) -> dict[str, str]:
    found = {}
    for line in log.splitlines():
        with contextlib.suppress(ValueError, TypeError, KeyError):
            if (entry := json.loads(line))["level"] == "warn":
                fields = [f"{key}={entry[key]}" for key in entry if key not in ("level", "ts", "caller", "msg")]
                text = entry["msg"] + (f" ({', '.join(fields)})" if fields else "")
                found[re.sub(r"\.toml(:\d+)+", ".toml", text)] = text
    return found


def _ask(settings: dict[str, Any], overrides: dict[str, str], plugins_file: str) -> Verdict:
    """`settings` has any of an `environment`, and the texts of `plugins` and `limits`."""
    environment = {**_BASE, **settings.get("environment", {}), **overrides, "ETCD_LOG_OUTPUTS": "stderr",
                   "ETCD_ENABLE_LOG_ROTATION": "false"}
    if os.path.exists(plugins_file) and not environment.get("QUORATE_PLUGINS"):
        environment["QUORATE_PLUGINS"] = plugins_file
    shown = {}
    with contextlib.ExitStack() as stack:
        if "environment" not in settings:  # the server would try to create /default.etcd
            environment["ETCD_DATA_DIR"] = stack.enter_context(tempfile.TemporaryDirectory(dir=_BASE["TMPDIR"]))
            shown[environment["ETCD_DATA_DIR"]] = "data"
        for key, name, file in (("plugins", "QUORATE_PLUGINS", plugins_file),
                                ("limits", "QUORATE_LIMITS_FILE", "limits.toml")):
            if settings.get(key):
                # Relative paths in plugins.toml start at its directory, which must also pass the loader's checks.
                candidate = stack.enter_context(tempfile.NamedTemporaryFile(dir=os.path.dirname(plugins_file)))
                candidate.write(settings[key].encode())
                candidate.flush()
                environment[name], shown[candidate.name] = candidate.name, file
        ended = subprocess.run(["quorate", "--check-config"], env=environment, cwd="/", stdin=subprocess.DEVNULL,
                               capture_output=True, text=True, errors="replace", check=False)
    log = ended.stderr
    for path, file in shown.items():
        log = log.replace(path, file)
    quota = int("".join(re.findall(r'^quota-backend-bytes: "(-?\d+)"', ended.stdout, re.M)) or 0)
    return Verdict(_reason_of(log) if ended.returncode else "", _warnings_of(log), float("inf") if quota < 0 else quota)


def check_change(old: dict[str, Any], new: dict[str, Any], plugins_file: str, first_start: dict[str, str] | None = None,
                 used_bytes: int = 0, is_early: bool = False, awaits_files: bool = False) -> tuple[str, list[str]]:
    """Returns why the member would not start with the `new` settings, or else the warnings that the `old` ones lack.

    A `first_start` is rehearsed in empty directories. A check that `is_early` reports only an error that the change
    brings, because the run may cure another, as by delivering a certificate.
    """
    rehearsal = {name: os.path.join(new["environment"][name], "rehearsal") for name in ("ETCD_DATA_DIR", "ETCD_WAL_DIR")
                 if first_start and new["environment"].get(name)}
    error = _ask(new, {**(first_start or {}), **rehearsal}, plugins_file).error
    if old == new or (error and not is_early):
        return "" if is_early else error, []
    # Without the rehearsal, which has warnings of its own.
    before, after = (_ask(settings, _ALL_WARNINGS, plugins_file) for settings in (old, new))
    if error and not (before.error and (awaits_files or before.error == after.error)):
        return error, []
    warnings = [text for key, text in after.warnings.items() if key not in before.warnings]
    if 0 < after.quota < before.quota and 100 * used_bytes >= _FULL_PERCENT * after.quota:
        warnings.append(f"the quota falls to {after.quota} bytes, and the data takes {used_bytes} already")
    return "", warnings
