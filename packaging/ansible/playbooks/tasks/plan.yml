---
# Sets `quorate_result.plan`, and ends the play if that has no steps. These tasks change nothing but the locks.
# A hidden output would also hide why a task has failed. So only two tasks have `no_log`, and those never fail.
- name: Check the variables
  quorate_variables:
    folder: "{{ quorate_folder }}"
    backup_host: "{{ (quorate_layout.backup or {}).host | default('') }}"
  register: quorate_variables_checked

- name: Lock and inspect the machines
  quorate_facts:
    unit: "{{ quorate_unit }}"
    folder: "{{ quorate_files }}"
    consent: "{{ quorate_consent | default('') }}"
    wanted:
      package: "{{ quorate_package | default('') }}"
      settings: "{{ {} if quorate_is_backup | bool else quorate_settings | default({}) }}"
      host_settings: "{{ quorate_host_settings | default({}) }}"
      plugins: "{{ '' if quorate_is_backup | bool else quorate_plugins | default('') }}"
  register: quorate_input
  no_log: true

- name: Decide
  ansible.builtin.import_tasks: decide.yml

- name: Skip the steps if there are none
  ansible.builtin.meta: end_play
  when: quorate_result.plan.is_idle

- name: Stop at a refusal
  ansible.builtin.import_tasks: refuse.yml

- name: Show the plan for the cluster # noqa: run-once[task]
  ansible.builtin.debug:
    msg: "{{ quorate_result.plan.words }}"
  when: quorate_result.plan.words | length > 0
  changed_when: ansible_check_mode
  run_once: true

- name: Show the plan
  ansible.builtin.debug:
    msg: "{{ quorate_steps.words }}"
  when: quorate_steps.words | length > 0
  changed_when: ansible_check_mode

- name: Check the new settings of all members
  quorate_check:
    request: "{{ quorate_steps.early_check | to_json | b64encode }}"
  register: quorate_checked
  when: quorate_steps.early_check | length > 0

- name: Stop at what a member would refuse
  ansible.builtin.include_tasks: fail.yml
  vars:
    quorate_cause: >-
      {{ quorate_steps.name }} would not start as intended: {{ quorate_checked.error }}.
      Nothing was changed. Correct that in variables.yml, and repeat the run.
  when: quorate_checked.error | default('') | length > 0
