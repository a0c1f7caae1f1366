---
- name: Compare the machines and the clusters with the inventory # noqa: run-once[task]
  quorate_plan:
    folder: "{{ quorate_folder }}"
    layout: "{{ quorate_layout }}"
    program: "{{ quorate_program }}"
    inputs: "{{ ansible_play_hosts | map('extract', hostvars, 'quorate_input') | list }}"
    request: "{{ quorate_full_request }}"
  register: quorate_result
  delegate_to: localhost
  become: false
  run_once: true
  no_log: true

- name: Stop at a refusal # noqa: run-once[task]
  ansible.builtin.include_tasks: fail.yml
  vars:
    quorate_cause: "{{ quorate_result.plan.refusals | join('\n') }}"
  when: quorate_result.plan.refusals | length > 0
  run_once: true

- name: Hand out the steps
  ansible.builtin.set_fact:
    quorate_steps: "{{ quorate_result.plan.steps[inventory_hostname] }}"
  no_log: true
