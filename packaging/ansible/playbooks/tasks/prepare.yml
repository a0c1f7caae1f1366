---
# Installs the package, and checks the new settings. A running process notices nothing of it.
- name: Install the package
  ansible.builtin.include_tasks: package.yml
  when: quorate_steps.package | length > 0

# The tarball's units have a dynamic user, whose group exists only while the service runs.
- name: Add the service's user and group
  ansible.builtin.command:
    argv: [systemd-sysusers, --inline, "u {{ quorate_unit }} -"]
  when: quorate_steps.needs_user
  changed_when: true

- name: Create the service's folder
  ansible.builtin.file:
    path: "{{ quorate_files }}"
    state: directory
    mode: "0755"
  when: quorate_steps.first_files | length > 0

- name: Install the service's first files
  ansible.builtin.import_tasks: files.yml
  vars:
    quorate_batch: "{{ quorate_steps.first_files }}"

- name: Give the member its first limits
  when: quorate_steps.first_files | length > 0 or quorate_result.plan.restore | length > 0
  block:
    - name: Check the limits
      ansible.builtin.include_tasks: check.yml
      vars:
        quorate_changes: ["{{ quorate_limits_change }}"]
        quorate_unchanged: Its settings and data are unchanged.
    - name: Install the limits
      ansible.builtin.include_tasks: limits.yml

- name: Give the member its directories
  ansible.builtin.include_tasks: directories.yml
  when: quorate_steps.directories | length > 0

# The tarball does not make it. A later run may name it in a setting, which is checked before any change.
- name: Create the folder for logs
  ansible.builtin.command:
    argv: [install, --directory, --mode=750, --owner=quorate, --group=quorate, /var/log/quorate]
    creates: /var/log/quorate
  when: >-
    (quorate_steps.package | length > 0 and not quorate_is_backup | bool)
    or quorate_steps.environment.values() | select('search', '/var/log/quorate/') | list | length > 0

- name: Create the folder for the snapshot
  ansible.builtin.command:
    argv: [install, --directory, --mode=755, "{{ quorate_first_start_files.snapshot | dirname }}"]
    creates: "{{ quorate_first_start_files.snapshot | dirname }}"
  when: quorate_steps.snapshot | length > 0

# The service cannot see home directories or /tmp.
- name: Copy the snapshot
  ansible.builtin.copy:
    src: "{{ quorate_steps.snapshot }}"
    dest: "{{ quorate_first_start_files.snapshot }}"
    group: quorate
    mode: "0640"
  when: quorate_steps.snapshot | length > 0
  diff: false

- name: Check the new settings
  ansible.builtin.import_tasks: check.yml
  vars:
    quorate_changes: ["{{ quorate_steps.check }}"]
    quorate_unchanged: Its settings and data are unchanged.
