"""Asks the installed server whether it would start with settings that are not installed yet. It changes nothing."""
from __future__ import annotations

import contextlib
import json
import os
import re
import subprocess
import tempfile

# /tmp is often too small for a rehearsal.
_BASE = {"PATH": "/usr/local/bin:/usr/bin", "TMPDIR": "/var/tmp"}


def _run(flag: str, environment: dict[str, str]) -> subprocess.CompletedProcess[str]:
    return subprocess.run(["quorate", flag], env={**_BASE, **environment}, cwd="/", stdin=subprocess.DEVNULL,
                          capture_output=True, text=True, errors="replace", check=False)


def _reason_of(log: str) -> str:
    """The last line of a failed start names the cause."""
    last = (log.strip().splitlines() or ["it has printed no reason"])[-1]
    with contextlib.suppress(ValueError, TypeError, KeyError):
        return str(json.loads(last)["error"])
    return last


def _variables_of_flags() -> dict[str, str]:
    """By their names without the prefix."""
    found, prefix = {}, "ETCD_"
    for section, flag in re.findall(r"^(?:(\S.*):$|  --([\w-]+) ')", _run("--help", {}).stdout, re.M):
        if section:
            prefix = "QUORATE_" if section == "Quorate" else "ETCD_"
        elif flag != "version":
            bare = flag.upper().replace("-", "_")
            found[bare] = prefix + bare
    return found


def check_names(names: list[str]) -> str:
    """Any other name may be for a plugin or a library, as https_proxy is."""
    if not names:
        return ""
    variables = _variables_of_flags()
    # A run of its own, because the member's log level may hide the warning. An empty value sets nothing.
    log = _run("--check-config", {name: "" for name in names if name.startswith("ETCD_")}).stderr
    unknown = re.findall(r'"unrecognized environment variable","environment-variable":"(\w+)"', log)
    errors = []
    for name in names:
        meant = variables.get(re.sub("^(ETCD|QUORATE)_", "", name.upper()), name)
        if meant != name:
            errors.append(f"{name} is not a setting, but {meant} is")
        elif name in unknown:
            errors.append(f"{name} is not a setting of this version (docs/reference/flags.md lists them)")
    return "; ".join(errors)


def check_start(values: dict[str, str], first_start: dict[str, str], plugins_file: str, plugins: str = "",
                limits: str = "") -> str:
    """`plugins` and `limits` are the texts of new files. A `first_start` is rehearsed in empty directories."""
    environment = {**values, **first_start, "ETCD_LOG_OUTPUTS": "stderr"}
    if os.path.exists(plugins_file):
        environment["QUORATE_PLUGINS"] = plugins_file
    for name in ("ETCD_DATA_DIR", "ETCD_WAL_DIR"):
        if first_start and environment.get(name):
            environment[name] = os.path.join(environment[name], "rehearsal")

    with contextlib.ExitStack() as stack:
        for text, name in ((plugins, "QUORATE_PLUGINS"), (limits, "QUORATE_LIMITS_FILE")):
            if text:
                # Relative paths in plugins.toml start at its directory, which must also pass the loader's checks.
                candidate = stack.enter_context(tempfile.NamedTemporaryFile(dir=os.path.dirname(plugins_file)))
                candidate.write(text.encode())
                candidate.flush()
                environment[name] = candidate.name
        ended = _run("--check-config", environment)
    reason = _reason_of(ended.stderr).replace(environment.get("QUORATE_PLUGINS", plugins_file), plugins_file)
    return reason if ended.returncode != 0 else ""


def check_change(present: dict[str, str], values: dict[str, str], plugins_file: str, plugins: str,
                 awaits_files: bool) -> str:
    """Reports only an error that the change brings. The run may cure another, as by delivering a certificate."""
    error = check_start(values, {}, plugins_file, plugins)
    before = check_start(present, {}, plugins_file) if error else ""
    return "" if before and (awaits_files or before == error) else error
