"""The playbooks beside a site's own inventory and settings. scripts/soak.d/49-playbook-site has real machines.

usage: playbook_site_test.py BUILD_FOLDER [TEST...]
"""
import json
import shutil
import subprocess
import unittest

from playbook_cases import BUILD, COLLECTION
from playbook_runs import CLEAN, Runs, describe_machines

CHANGED = CLEAN.replace("32GiB", "16GiB") + "      AWS_SECRET_ACCESS_KEY: hush-hush\n"
PLAN = "AWS_SECRET_ACCESS_KEY=(hidden) (was a hidden value), ETCD_QUOTA_BACKEND_BYTES=16GiB (was 32GiB)"
SITE = """- hosts: localhost
  gather_facts: false
  tasks: [{debug: {msg: the web is fine}, tags: web}]
- import_playbook: %s
  tags: store
"""


class Site(Runs):
    def setUp(self):
        super().setUp()
        for machine in self.machines.values():
            machine.running_values["AWS_SECRET_ACCESS_KEY"] = "hush-hush-old"
        (self.home / "site").mkdir()

    def write(self, name, text):
        (self.home / "site" / name).write_text(text)
        return f"site/{name}"

    def plans(self, ended):
        code, output = ended
        self.assertEqual((code, output.count(PLAN)), (0, 3), output)
        return output


class Inventories(Site):
    def test_the_sites_inventory_may_name_a_member_first_or_last(self):
        own = self.write("hosts.ini", "[db]\nn1\nn2\n[web]\nw1\n[quorate]\nformer\n")
        self.assertNotIn("w1", self.plans(self.play(CHANGED, "-i", "cluster/inventory", inventory=own)))
        self.plans(self.play(CHANGED, "-i", own))

    def test_settings_for_all_hosts_do_not_concern_the_control_machine(self):
        own = self.write("hosts.ini", """[all:vars]
ansible_become=true
ansible_become_exe=/bin/false
ansible_become_user=deploy
ansible_python_interpreter=/only/on/other/hosts
[db]
n[1:3] ansible_become=false ansible_python_interpreter=/usr/bin/python3
""")
        self.file.write_text(CHANGED)
        self.plans(self.command(
            "ansible-playbook", "-i", "cluster/inventory", "-i", own, "playbooks/deploy.yml", "--check", "-c", "local",
            "-vvv", "--diff", ANSIBLE_STRATEGY="free", ANSIBLE_JINJA2_NATIVE="true", ANSIBLE_PIPELINING="false",
            ANSIBLE_DISPLAY_ARGS_TO_STDOUT="true", ANSIBLE_INJECT_FACT_VARS="false", ANSIBLE_CACHE_PLUGIN="jsonfile",
            ANSIBLE_CACHE_PLUGIN_CONNECTION="cache", ANSIBLE_HOST_PATTERN_MISMATCH="error"))
        self.assertNotIn("hush-hush", "".join(path.read_text() for path in self.home.glob("cache/*")))

    def test_without_our_inventory_a_run_fails_and_with_tags_it_warns(self):
        self.stops("-i quorate-cluster/inventory", None, inventory=None)
        code, output = self.play(CHANGED, "--tags", "upgrade", "--limit", "n2")
        self.assertEqual(code, 0, output)
        self.assertRegex(output, "WARNING.*no tags")

    def test_a_site_that_imports_the_playbook_gets_neither(self):
        site = self.write("site.yml", SITE % "../playbooks/deploy.yml")
        self.plans(self.play(CHANGED, "--tags", "store", playbook=site))
        for code, output in (self.play("broken: [", "--tags", "web", playbook=site),
                             self.play(None, inventory=None, playbook=site)):
            self.assertEqual((code, "the web is fine" in output, "no tags" in output), (0, True, False), output)


class Causes(Site):
    def test_a_missing_password_shows(self):
        sudo = self.home / self.write("sudo", "#!/bin/sh\necho 'sudo: a password is required' >&2\nexit 1\n")
        sudo.chmod(0o755)
        self.stops("n1 was left out: .*sudo: a password is required", CHANGED, "-e", "ansible_become=true", "-e",
                   f"ansible_become_exe={sudo}", ANSIBLE_BECOME_ALLOW_SAME_USER="true")

    def test_a_full_disk_shows(self):
        (self.home / "playbooks/library/quorate_facts.py").write_text(
            "#!/usr/bin/python3\n# WANT_JSON\nwith open('/dev/full', 'w') as file:\n    file.write('x')\n")
        self.stops("n1 was left out: .*No space left on device", CHANGED)


class Collection(Site):
    def install(self, source):
        code, output = self.command("ansible-galaxy", "collection", "install", source)
        self.assertEqual(code, 0, output)
        return self.home / ".ansible/collections/ansible_collections/local/quorate"

    def test_the_file_has_this_version_and_describes_each_module(self):
        file = subprocess.check_output([COLLECTION.parents[1] / "scripts/package-collection", self.home], text=True)
        version = subprocess.check_output([BUILD / "bin/quorate", "--version"], text=True).split("quorate ")[1].split()
        self.assertTrue(file.endswith(f"/local-quorate-{version[0]}.tar.gz\n"), file)
        installed = self.install(file.strip())
        names = {f"local.quorate.{path.stem}" for folder in ("action", "modules")
                 for path in installed.glob(f"plugins/{folder}/*.py")}
        manuals = json.loads(self.command("ansible-doc", "--json", *names)[1])
        self.assertEqual({name for name, manual in manuals.items() if manual["doc"]["description"]}, names)
        describe_machines(installed)
        self.plans(self.play(CHANGED, playbook="local.quorate.deploy"))
        self.stops("-i quorate-cluster/inventory", None, inventory=None, playbook="local.quorate.replace")

    def test_a_git_url_installs_what_a_site_can_import(self):
        shutil.copytree(COLLECTION, self.home / "clone/packaging/ansible")
        subprocess.run("git init -q && git add . && git -c user.name=a -c user.email=a@example.com commit -qm a",
                       shell=True, cwd=self.home / "clone", check=True, env={"PATH": "/usr/bin"})
        describe_machines(self.install(f"git+file://{self.home}/clone#packaging/ansible"))
        self.plans(self.play(CHANGED, playbook=self.write("site.yml", SITE % "local.quorate.deploy")))


if __name__ == "__main__":
    unittest.main()
