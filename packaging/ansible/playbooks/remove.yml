---
# Removes the member `quorate_remove` from its cluster, stops its service if its machine answers, and keeps its data.
# See docs/operate/playbooks.md.
- name: Check the command
  ansible.builtin.import_playbook: plays/command.yml

- name: Remove the member
  hosts: quorate
  collections: [ansible.legacy, local.quorate]
  gather_facts: false
  become: true
  strategy: linear
  any_errors_fatal: true
  vars_files: [vars.yml]
  tasks:
    - name: Require a member
      ansible.builtin.fail:
        msg: Name the member, as in -e quorate_remove=n3
      when: quorate_remove | default('') | string == ''
    - name: Plan
      ansible.builtin.import_tasks: tasks/plan.yml
      vars:
        quorate_request:
          remove: "{{ quorate_remove }}"
    - name: Take the steps
      when: not ansible_check_mode
      block:
        - name: Record the folder
          ansible.builtin.import_tasks: tasks/record.yml
        - name: Remove the member from the cluster # noqa: run-once[task]
          quorate_cluster:
            step: remove_member
            arguments: "{{ quorate_result.plan.removal }}"
          delegate_to: "{{ quorate_result.plan.callers[quorate_result.plan.clusters[0]] | default(inventory_hostname) }}"
          register: quorate_removed
          when: quorate_result.plan.removal | length > 0
          run_once: true
          failed_when: false
        - name: Stop at a cluster that keeps the member # noqa: run-once[task]
          ansible.builtin.include_tasks: tasks/fail.yml
          vars:
            quorate_cause: "{{ quorate_removed.msg }}"
          when: quorate_removed.msg is defined
          run_once: true
        - name: Stop its service
          ansible.builtin.import_tasks: tasks/retire.yml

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
