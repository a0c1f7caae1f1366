---
# Sets `quorate_result.plan`, and each host's part of it as `quorate_steps`. These tasks change nothing.
# Settings may be secret, so tasks that carry them log nothing.
- name: Inspect the machines
  quorate_facts:
    unit: "{{ quorate_unit }}"
    folder: "{{ quorate_files }}"
  register: quorate_found
  ignore_unreachable: true
  any_errors_fatal: false
  failed_when: false
  no_log: true

- name: Gather what the plan needs
  ansible.builtin.set_fact:
    quorate_input:
      host: "{{ inventory_hostname }}"
      error: "{{ '' if 'machine' in quorate_found else quorate_found.msg | default('it cannot be inspected') }}"
      facts: "{{ quorate_found.machine | default({}) }}"
      package: "{{ quorate_package | default('') }}"
      settings: "{{ {} if quorate_is_backup | bool else quorate_settings | default({}) }}"
      host_settings: "{{ quorate_host_settings | default({}) }}"
      plugins: "{{ quorate_plugins | default('') }}"
    quorate_full_request: "{{ quorate_request | combine({'consent': quorate_consent | default('')}) }}"
  no_log: true

- name: Decide
  ansible.builtin.import_tasks: decide.yml

- name: Show the plan
  ansible.builtin.debug:
    msg: "{{ quorate_steps.words }}"
  when: quorate_steps.words | length > 0
  changed_when: ansible_check_mode
