---
- name: Prepare
  ansible.builtin.import_tasks: prepare.yml

- name: Give the backup service a user
  quorate_cluster:
    step: add_user
    arguments: {name: "{{ quorate_steps.name }}"}
  when: quorate_steps.first_files | length > 0
  delegate_to: localhost
  become: false

- name: Install the settings
  ansible.builtin.import_tasks: update.yml

- name: Start the backup service
  ansible.builtin.systemd:
    name: quorate-backup
    state: restarted

# It does not notify systemd, and exits at once if it cannot use its flags.
- name: Give it time to read its settings
  ansible.builtin.wait_for:
    timeout: 3

- name: Check that the backup service runs
  block:
    - name: Ask systemd # noqa: command-instead-of-module
      ansible.builtin.command: systemctl is-active quorate-backup
      changed_when: false
  rescue:
    - name: Read its log
      ansible.builtin.command: journalctl --unit=quorate-backup --identifier=quoratectl --lines=3 --output=cat --quiet
      register: quorate_log
      changed_when: false
    - name: Stop at a backup service that has ended
      ansible.builtin.fail:
        msg: >-
          The backup service has ended. Correct the cause, and repeat the run. Its log has: {{ quorate_log.stdout }}
