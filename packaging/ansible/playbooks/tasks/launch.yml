---
# For members that start together. All are checked before any is stopped, and all are stopped before any starts.
- name: Prepare
  ansible.builtin.import_tasks: prepare.yml

- name: Record a restore, so that a repeated run completes it
  quorate_cluster:
    step: begin_restore
    arguments: {entry: "{{ quorate_result.plan.restore }}"}
  when: quorate_result.plan.restore | length > 0
  throttle: 1

- name: Stop
  ansible.builtin.import_tasks: stop.yml

- name: Start
  ansible.builtin.import_tasks: start.yml
