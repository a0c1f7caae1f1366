"""What the tests of `quoratectl access` share."""
from fixture import Case

EMPTY = "roles: {}\nusers: {}\n"


def exported(body: str) -> str:
    return f"# quoratectl export: begin\n{body}# quoratectl export: end\n"


def large_file(users: int) -> str:
    """An export with a fifth as many roles. Each role has two permissions, and each user two roles."""
    roles = users // 5
    lines = ["roles:"]
    for i in range(roles):
        lines += [f"  role-{i:05}:", f"    - {{allow: readwrite, prefix: /app/{i:05}/}}",
                  f"    - {{allow: read, key: /shared/{i:05}}}"]
    lines.append("users:")
    for i in range(users):
        first, second = sorted({i % roles, (i + 1) % roles})
        lines.append(f"  user-{i:05}: {{roles: [role-{first:05}, role-{second:05}]}}")
    return exported("\n".join(lines) + "\n")


class AccessCase(Case):
    def setUp(self) -> None:
        self.apply_access(EMPTY, "--prune")

    def apply_access(self, text: str | bytes, *flags: str, **options: object) -> str:
        return self.ctl("access", "apply", "-", "--apply", *flags, stdin=text, **options)

    def export_access(self, *flags: str) -> str:
        return self.ctl("access", "export", *flags)

    def changes(self) -> int:
        """How many calls to change users or roles the server has received."""
        return sum(int(float(line.split()[-1])) for line in self.request("GET", "/metrics").splitlines()
                   if line.startswith("grpc_server_started_total") and "etcdserverpb.Auth" in line
                   and any(verb in line for verb in ("Add", "Delete", "Grant", "Revoke", "Change")))
