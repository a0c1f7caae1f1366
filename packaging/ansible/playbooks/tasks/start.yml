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

- name: Create the folder for the founder's mark
  ansible.builtin.file:
    path: "{{ quorate_first_start_files.founding | dirname }}"
    state: directory
    mode: "0755"
  when: quorate_steps.founds

# After a reboot, this file alone shows that the founder has never served. It then keeps the founder from starting
# without the variables above, until a repeated run brings them again.
- name: Mark the founder until it has served
  ansible.builtin.copy:
    dest: "{{ quorate_first_start_files.founding }}"
    content: |
      # This member has never served. Repeat deploy.yml with -e quorate_create to start it.
      [Unit]
      ConditionPathExists=|{{ quorate_first_start_files.environment }}
      ConditionPathExists=|!{{ quorate_first_start_files.founding }}
      [Service]
      ExecStartPost=+rm -f {{ quorate_first_start_files.founding }}
      ExecStartPost=+sync {{ quorate_first_start_files.founding | dirname }}
    mode: "0644"
  when: quorate_steps.founds

- name: Install the settings
  ansible.builtin.import_tasks: update.yml

- name: Serve
  ansible.builtin.import_tasks: serve.yml

- name: Clean up after the first start
  ansible.builtin.include_tasks: clean_up.yml
  when: quorate_steps.first_start | length > 0
