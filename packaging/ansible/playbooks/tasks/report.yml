---
- name: Check the clusters # noqa: run-once[task]
  quorate_cluster:
    step: report
    arguments: {cluster: "{{ item }}"}
  loop: "{{ [] if ansible_check_mode else quorate_result.plan.clusters }}"
  delegate_to: "{{ quorate_result.plan.callers[item | default('')] | default(inventory_hostname) }}"
  register: quorate_reports
  run_once: true

- name: Release the locks
  quorate_lock:
    state: absent
  when: quorate_input.has_lock
  failed_when: false

- name: Show the status, and what was held back or has gone wrong # noqa: run-once[task]
  ansible.builtin.debug:
    msg: "{{ quorate_lines }}"
  vars:
    quorate_failures: >-
      {{ quorate_result.plan.failures + quorate_reports.results | default([]) | map(attribute='failures') | flatten }}
    quorate_lines: >-
      {{ quorate_reports.results | default([]) | map(attribute='lines') | flatten + quorate_result.plan.notes
         + quorate_snapshot_notes + quorate_failures }}
  when: quorate_lines | length > 0
  failed_when: quorate_failures | length > 0
  run_once: true
