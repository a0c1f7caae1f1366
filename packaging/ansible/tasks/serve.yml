---
# Starts or restarts a member, and waits until it serves.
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
      ansible.builtin.include_tasks: fail.yml
      vars:
        quorate_cause: >-
          {{ quorate_steps.name }} does not serve. Its log has:
          {{ (quorate_log.stdout_lines | select('search', 'fatal') | list or quorate_log.stdout_lines)[-1:] | join }}
          Correct the cause, and repeat the run. If the member is still restoring or catching up, raise quorate_timeout.
