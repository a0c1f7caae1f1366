---
# Replaces the data of the primary cluster with `quorate_snapshot`. See docs/operate/restore.md.
- name: Restore the cluster
  hosts: quorate
  gather_facts: false
  become: true
  any_errors_fatal: true
  vars_files: [vars.yml]
  module_defaults:
    quorate_cluster:
      folder: "{{ quorate_folder }}"
      layout: "{{ quorate_layout }}"
      program: "{{ quorate_program }}"
      seconds: "{{ quorate_seconds }}"
  tasks:
    - name: Require a snapshot
      ansible.builtin.fail:
        msg: Name the snapshot on this machine, as in -e quorate_snapshot=backup.db
      when: quorate_snapshot | default('') == ''
    - name: Plan
      ansible.builtin.import_tasks: tasks/plan.yml
      vars:
        # Modules run in the playbook's directory, but the operator's path starts at the shell's.
        quorate_request:
          snapshot: "{{ [lookup('ansible.builtin.env', 'PWD'), quorate_snapshot | expanduser] | path_join }}"
          bump_revision: "{{ quorate_bump_revision | default('') }}"

    - name: Restore
      when: not ansible_check_mode and quorate_steps.action == 'start'
      block:
        - name: Deliver files
          ansible.builtin.include_tasks: tasks/files.yml
          vars:
            quorate_batch: "{{ quorate_steps.trust + quorate_steps.files }}"
        - name: Rehearse, stop, and start from the snapshot
          ansible.builtin.include_tasks: tasks/launch.yml

    - name: Report
      ansible.builtin.import_tasks: tasks/report.yml
