---
- name: Save a snapshot # noqa: run-once[task]
  quorate_cluster:
    step: save_snapshot
    arguments: "{{ quorate_result.plan.snapshot }}"
  delegate_to: "{{ quorate_result.plan.callers[quorate_layout.primary] | default(inventory_hostname) }}"
  register: quorate_saved
  run_once: true
  failed_when: false

- name: Stop without the snapshot that the operator has asked for # noqa: run-once[task]
  ansible.builtin.include_tasks: fail.yml
  vars:
    quorate_cause: "{{ quorate_saved.msg }}"
  when: quorate_saved.msg is defined
  run_once: true
