"""Runs `quorate --check-config` with settings that are not installed yet, and returns its `error`, if any.

`plugins` and `limits` are the texts of files that are not installed yet either. With `first_start`, it rehearses that
start in empty directories beside the member's data. It changes nothing.
"""
from __future__ import annotations

import contextlib
import json
import os
import subprocess
import tempfile

from ansible.module_utils.basic import AnsibleModule


def reason_of(log: str) -> str:
    """The last line of a failed start names the cause."""
    last = (log.strip().splitlines() or ["it has printed no reason"])[-1]
    with contextlib.suppress(ValueError, TypeError, KeyError):
        return str(json.loads(last)["error"])
    return last


def main() -> None:
    module = AnsibleModule({"environment": {"type": "dict", "default": {}},
                            "first_start": {"type": "dict", "default": {}},
                            "plugins": {"default": ""},
                            "limits": {"default": ""},
                            "plugins_file": {"required": True}})
    plugins_file = module.params["plugins_file"]
    # /tmp is often too small for a rehearsal.
    environment = {"PATH": "/usr/local/bin:/usr/bin", "TMPDIR": "/var/tmp", **module.params["environment"],
                   **module.params["first_start"], "ETCD_LOG_OUTPUTS": "stderr"}
    if os.path.exists(plugins_file):
        environment["QUORATE_PLUGINS"] = plugins_file
    for name in ("ETCD_DATA_DIR", "ETCD_WAL_DIR"):
        if module.params["first_start"] and environment.get(name):
            environment[name] = os.path.join(environment[name], "rehearsal")

    with contextlib.ExitStack() as stack:
        for parameter, name in (("plugins", "QUORATE_PLUGINS"), ("limits", "QUORATE_LIMITS_FILE")):
            if module.params[parameter]:
                # Relative paths in plugins.toml start at its directory, which must also pass the loader's checks.
                candidate = stack.enter_context(tempfile.NamedTemporaryFile(dir=os.path.dirname(plugins_file)))
                candidate.write(module.params[parameter].encode())
                candidate.flush()
                environment[name] = candidate.name
        ended = subprocess.run(["quorate", "--check-config"], env=environment, cwd="/", stdin=subprocess.DEVNULL,
                               capture_output=True, text=True, errors="replace", check=False)
    reason = reason_of(ended.stderr).replace(environment.get("QUORATE_PLUGINS", plugins_file), plugins_file)
    module.exit_json(error=reason if ended.returncode != 0 else "")


if __name__ == "__main__":
    main()
