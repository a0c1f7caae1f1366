---
# With quorate_ssh_only, a machine that is cut off would see no quorum. So the next one is then asked too.
- name: Ask the clusters for their status # noqa: run-once[task]
  quorate_cluster:
    step: survey
    arguments: {cluster: "{{ item.0 }}"}
  vars:
    quorate_callers: "{{ quorate_inputs | selectattr('can_call') | sort(attribute='is_serving', reverse=true) }}"
    quorate_called: "{{ quorate_callers | map(attribute='cluster') | list }}"
  loop: >-
    {{ (quorate_called | zip(quorate_callers | map(attribute='host')) | list
        + quorate_layout.members | map(attribute='cluster') | unique | reject('in', quorate_called)
          | product([inventory_hostname]) | list) | map('list') | list }}
  loop_control:
    label: "{{ item.0 }}"
  delegate_to: "{{ item.1 }}"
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
