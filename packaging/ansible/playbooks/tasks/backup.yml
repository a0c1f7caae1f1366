---
- name: Prepare
  ansible.builtin.import_tasks: prepare.yml

- name: Give the backup service a user
  quorate_cluster:
    step: add_user
    arguments:
      name: "{{ quorate_steps.name }}"
      without_roles: "{{ quorate_result.plan.without_roles }}"
  delegate_to: "{{ quorate_result.plan.callers[quorate_layout.primary] | default(inventory_hostname) }}"
  when: quorate_steps.first_files | length > 0

- name: Keep a way back
  ansible.builtin.import_tasks: keep.yml

- name: Install the settings
  ansible.builtin.import_tasks: update.yml

- name: Run the backup service
  block:
    # It does not notify systemd, which starts it again when it exits. So one process must last for some seconds.
    - name: Start the backup service # noqa: command-instead-of-module
      ansible.builtin.shell: |
        set -e
        systemctl restart quorate-backup
        first=$(systemctl show --value --property=MainPID quorate-backup)
        sleep 4
        test "$first" != 0
        test "$first" = "$(systemctl show --value --property=MainPID quorate-backup)"
      changed_when: true
  rescue:
    - name: Read its log
      ansible.builtin.command: journalctl --unit=quorate-backup --identifier=quoratectl --lines=3 --output=cat --quiet
      register: quorate_log
      changed_when: false
    - name: Stop at a backup service that has ended
      ansible.builtin.include_tasks: go_back.yml
      vars:
        quorate_trouble: >-
          The backup service has ended. Correct the cause, and repeat the run. Its log has: {{ quorate_log.stdout }}

- name: Give up the way back
  ansible.builtin.import_tasks: forget.yml
