---
- name: Ask the clusters for their status # noqa: run-once[task]
  quorate_cluster:
    step: survey
    arguments: {cluster: "{{ item }}"}
  loop: "{{ quorate_layout.members | map(attribute='cluster') | unique | list }}"
  delegate_to: >-
    {{ quorate_inputs | selectattr('can_call') | selectattr('cluster', 'eq', item)
       | sort(attribute='is_serving', reverse=true) | map(attribute='host') | first | default(inventory_hostname) }}
  register: quorate_surveys
  run_once: true
  failed_when: false

- name: Compare the machines and the clusters with the inventory # noqa: run-once[task]
  quorate_plan:
    request: "{{ quorate_request | combine({'consent': quorate_consent | default('')}) }}"
    errors: "{{ quorate_earlier_errors | default({}) }}"
  register: quorate_result
  run_once: true
  no_log: true
