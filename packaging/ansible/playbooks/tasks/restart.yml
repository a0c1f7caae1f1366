---
# The turn of a running member.
- name: Prepare
  ansible.builtin.import_tasks: prepare.yml

- name: Wait until the cluster can spare the member
  quorate_cluster:
    step: await_turn
    arguments: {host: "{{ inventory_hostname }}"}

- name: Restart
  ansible.builtin.import_tasks: start.yml
