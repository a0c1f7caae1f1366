"""Waits for a member, and finds out why it does not serve."""
from __future__ import annotations

import time
from concurrent.futures import ThreadPoolExecutor

from ansible.module_utils.basic import AnsibleModule
from ..module_utils.quorate.calls import connection_error

TIMED_OUT = 124

DOCUMENTATION = """
module: quorate_await
short_description: Wait until a member serves
description:
  - It starts the service if that is not starting yet.
author: The Quorate maintainers
options:
  seconds:
    description: How long to wait.
    type: int
    required: true
  peer_urls:
    description: The other members' peer URLs, which it tries if this member does not serve.
    type: list
    elements: str
    required: true
  warns:
    description: Whether it warns of those that it cannot connect to.
    type: bool
    default: false
"""

RETURN = """
is_serving:
  description: Whether the member serves.
  type: bool
is_starting:
  description: Otherwise, whether it may still come to that.
  type: bool
cause:
  description: Otherwise, what is known of the cause.
  type: str
"""


def start(module: AnsibleModule) -> int:
    """A member notifies systemd once it can serve a linearizable read."""
    for _ in range(6):
        code: int = module.run_command(["timeout", str(module.params["seconds"]), "systemctl", "start", "quorate"])[0]
        if code in (0, TIMED_OUT):
            break
        time.sleep(1)  # systemd then tries again, which helps a member that has started before the others
    return code


def main() -> None:
    module = AnsibleModule({"seconds": {"type": "int", "required": True},
                            "peer_urls": {"type": "list", "elements": "str", "required": True},
                            "warns": {"type": "bool", "default": False}})
    code = start(module)
    if code == 0:
        module.exit_json(is_serving=True)
    log = module.run_command(["journalctl", "--unit=quorate", "--identifier=quorate", "--lines=100", "--output=cat",
                              "--quiet"])[1].splitlines()
    last = "".join(([line for line in log if "fatal" in line] or log)[-1:])
    with ThreadPoolExecutor() as pool:
        closed = "; ".join(filter(None, pool.map(connection_error, module.params["peer_urls"])))
    cause = f"Its log has: {last} Correct the cause, and repeat the run."
    if code == TIMED_OUT and closed:
        barrier = (f"cannot connect to {closed}. Unless those members are still starting, open their peer ports to "
                   "each other.")
        cause = f"It {barrier} {cause}"
        if module.params["warns"]:
            module.warn(f"A member does not serve yet, and {barrier} The run goes on waiting.")
    elif code == TIMED_OUT:
        cause += " If the member is still restoring or catching up, raise quorate_timeout."
    module.exit_json(is_serving=False, is_starting=code == TIMED_OUT, cause=cause)


if __name__ == "__main__":
    main()
