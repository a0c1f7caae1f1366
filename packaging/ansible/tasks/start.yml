---
# Runs a member with its new settings, and waits until it has caught up.
- name: Make sure that no reboot founds a cluster once the data is gone
  ansible.builtin.include_tasks: end_founding.yml
  when: quorate_steps.aside | length > 0

# The data goes first: with the new settings, it would pass for this member's.
- name: Move old data aside
  quorate_move_aside:
    name: "{{ quorate_steps.aside }}"
    data_dir: "{{ quorate_steps.environment.ETCD_DATA_DIR }}"
    wal_dir: "{{ quorate_steps.environment.ETCD_WAL_DIR | default('') }}"
  when: quorate_steps.aside | length > 0

# systemd itself deletes these variables and the snapshot once the member serves, even if this run is interrupted.
- name: Set the variables of the first start
  ansible.builtin.blockinfile:
    path: "{{ item.path }}"
    block: "{{ item.text }}"
    create: true
    mode: "0644"
  loop:
    - path: "{{ quorate_first_start_files.drop_in }}"
      text: |
        [Service]
        EnvironmentFile=-{{ quorate_first_start_files.environment }}
        ExecStartPost=+rm -f {{ quorate_first_start_files.environment }} {{ quorate_first_start_files.snapshot }}
    - path: "{{ quorate_first_start_files.environment }}"
      text: "{{ (quorate_steps.first_start | combine(quorate_joining | default({}))).items() | map('join', '=') | join('\n') }}"
  loop_control:
    label: "{{ item.path }}"
  when: quorate_steps.first_start | length > 0

- name: Install the settings
  ansible.builtin.import_tasks: update.yml

# Members that start together wait for each other, so none may block the others' tasks yet.
- name: Start the member
  ansible.builtin.systemd:
    name: quorate
    state: "{{ 'restarted' if quorate_steps.needs_restart else 'started' }}"
    no_block: "{{ quorate_steps.action != 'restart' }}"
  failed_when: false

- name: Wait for the member
  when: quorate_steps.awaits_start
  block:
    # A member notifies systemd once it can serve a linearizable read.
    - name: Wait until the member serves # noqa: command-instead-of-module
      ansible.builtin.command:
        argv: [timeout, "{{ quorate_seconds }}", systemctl, start, quorate]
      register: quorate_awaited
      # systemd tries again after a second, which helps a member that has started before the others.
      until: quorate_awaited.rc in [0, 124]
      retries: 5
      delay: 1
      changed_when: false
  rescue:
    - name: Read the member's log
      ansible.builtin.command: journalctl --unit=quorate --identifier=quorate --lines=100 --output=cat --quiet
      register: quorate_log
      changed_when: false
    - name: Stop at a member that does not serve
      ansible.builtin.fail:
        msg: >-
          {{ quorate_steps.name }} does not serve. Its log has:
          {{ (quorate_log.stdout_lines | select('search', 'fatal') | list or quorate_log.stdout_lines)[-1:] | join }}
          Correct the cause, and repeat the run. If the member is still restoring or catching up, raise quorate_timeout.

- name: Clean up after the first start
  ansible.builtin.include_tasks: clean_up.yml
  when: quorate_steps.first_start | length > 0
