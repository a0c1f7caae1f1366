---
# The turn of a running member.
- name: Prepare
  ansible.builtin.import_tasks: prepare.yml

- name: Wait until the cluster can spare the member
  quorate_cluster:
    step: await_turn
    arguments: {host: "{{ inventory_hostname }}"}
  register: quorate_turn

- name: Keep a way back
  ansible.builtin.import_tasks: keep.yml

- name: Restart
  ansible.builtin.import_tasks: start.yml

- name: Check that the member still takes a write
  quorate_cluster:
    step: try_write
    arguments: {host: "{{ inventory_hostname }}"}
  register: quorate_written
  when: quorate_turn.takes_writes

- name: Stop at a member that takes none
  ansible.builtin.include_tasks: go_back.yml
  vars:
    quorate_trouble: >-
      {{ quorate_steps.name }} took a write before its restart, but not after it: {{ quorate_written.error }}.
      Correct the cause, and repeat the run.
  when: quorate_written.error | default('') | length > 0

- name: Give up the way back
  ansible.builtin.import_tasks: forget.yml
