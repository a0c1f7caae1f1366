---
# Replaces the data of the primary cluster with `quorate_snapshot`, or gives an unfinished restore up.
# See docs/operate/playbooks.md.
- name: Check the command
  ansible.builtin.import_playbook: plays/command.yml

- name: Restore the cluster
  hosts: quorate
  collections: [ansible.legacy, local.quorate]
  gather_facts: false
  become: true
  strategy: linear
  any_errors_fatal: true
  vars_files: [vars.yml]
  tasks:
    - name: Require a snapshot
      ansible.builtin.fail:
        msg: Name the snapshot on this machine, as in -e quorate_snapshot=backup.db
      when: quorate_snapshot | default('') == '' and quorate_give_up | default('') == ''
    - name: Plan
      ansible.builtin.import_tasks: tasks/plan.yml
      vars:
        quorate_request:
          snapshot: "{{ quorate_snapshot | default('') | expanduser }}"
          give_up: "{{ quorate_give_up | default('') }}"
          bump_revision: "{{ quorate_bump_revision | default('') }}"

    - name: Record the folder
      ansible.builtin.import_tasks: tasks/record.yml
      when: not ansible_check_mode

    - name: Give up the restore
      ansible.builtin.include_tasks: tasks/give_up.yml
      when: not ansible_check_mode and quorate_result.plan.given_up | length > 0

    - name: Restore
      when: not ansible_check_mode and quorate_result.plan.restore | length > 0 and quorate_steps.action == 'start'
      block:
        - name: Deliver files
          ansible.builtin.include_tasks: tasks/files.yml
          vars:
            quorate_batch: "{{ quorate_steps.trust + quorate_steps.files }}"
        - name: Rehearse, stop, and start from the snapshot
          ansible.builtin.include_tasks: tasks/launch.yml

- name: Report
  hosts: quorate
  collections: [ansible.legacy, local.quorate]
  gather_facts: false
  become: true
  strategy: linear
  any_errors_fatal: true
  vars_files: [vars.yml]
  tasks:
    - name: Report
      ansible.builtin.import_tasks: tasks/report.yml
