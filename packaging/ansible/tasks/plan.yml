---
# Sets `quorate_result.plan`, and each host's part of it as `quorate_steps`. These tasks change nothing but the locks.
# Settings may be secret, so tasks that carry them log nothing.
- name: Check the variables
  quorate_variables:
    folder: "{{ quorate_folder }}"
    backup_host: "{{ (quorate_layout.backup or {}).host | default('') }}"
  register: quorate_variables_checked

# The lock comes first, so that no other run can outdate the facts.
- name: Lock the machines
  quorate_lock:
    consent: "{{ quorate_consent | default('') }}"
  register: quorate_locked
  ignore_unreachable: true
  any_errors_fatal: false
  failed_when: false

- name: Inspect the machines
  quorate_facts:
    unit: "{{ quorate_unit }}"
    folder: "{{ quorate_files }}"
  register: quorate_found
  when: quorate_locked.holder is defined
  ignore_unreachable: true
  any_errors_fatal: false
  failed_when: false
  no_log: true

- name: Gather what the plan needs
  ansible.builtin.set_fact:
    quorate_input:
      host: "{{ inventory_hostname }}"
      error: >-
        {{ '' if 'machine' in quorate_found
           else quorate_locked.msg | default(quorate_found.msg) | default('it cannot be inspected') }}
      lock_holder: "{{ quorate_locked.holder | default({}) }}"
      doubts: "{{ quorate_variables_checked.doubts }}"
      facts: "{{ quorate_found.machine | default({}) }}"
      package: "{{ quorate_package | default('') }}"
      settings: "{{ {} if quorate_is_backup | bool else quorate_settings | default({}) }}"
      host_settings: "{{ quorate_host_settings | default({}) }}"
      plugins: "{{ quorate_plugins | default('') }}"
    quorate_full_request: "{{ quorate_request | combine({'consent': quorate_consent | default('')}) }}"
  no_log: true

- name: Decide
  ansible.builtin.import_tasks: decide.yml

- name: Remember the errors that the clusters have before the run
  ansible.builtin.set_fact:
    quorate_old_errors: "{{ quorate_result.plan.errors }}"

- name: Show the plan
  ansible.builtin.debug:
    msg: "{{ quorate_steps.words }}"
  when: quorate_steps.words | length > 0
  changed_when: ansible_check_mode

- name: Check the new settings of all members
  quorate_check:
    new_names: "{{ quorate_steps.early_check.new_names | default(omit) }}"
    present: "{{ quorate_steps.early_check.present | default(omit) }}"
    environment: "{{ quorate_steps.early_check.environment | default(omit) }}"
    plugins: "{{ quorate_steps.early_check.plugins | default(omit) }}"
    plugins_file: "{{ quorate_steps.early_check.plugins_file | default(omit) }}"
    awaits_files: "{{ quorate_steps.early_check.awaits_files | default(omit) }}"
  register: quorate_checked
  when: quorate_steps.early_check | length > 0
  no_log: true

- name: Stop at what a member would refuse
  ansible.builtin.include_tasks: fail.yml
  vars:
    quorate_cause: >-
      {{ quorate_steps.name }} would not start as intended: {{ quorate_checked.error }}.
      Nothing was changed. Correct that in variables.yml, and repeat the run.
  when: quorate_checked.error | default('') | length > 0
