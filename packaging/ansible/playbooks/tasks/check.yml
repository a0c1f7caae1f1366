---
# Has the installed server judge the `quorate_changes`. `quorate_unchanged` says what a refusal has spared.
- name: Check the new settings
  quorate_check:
    request: "{{ quorate_changes | select | list | to_json | b64encode }}"
  register: quorate_checked
  when: quorate_changes | select | list | length > 0

- name: Stop at what the member would refuse
  ansible.builtin.include_tasks: fail.yml
  vars:
    quorate_cause: >-
      {{ quorate_steps.name }} would not start: {{ quorate_checked.error }}.
      {{ quorate_unchanged }} Correct that, and repeat the run.
  when: quorate_checked.error | default('') | length > 0

- name: Stop at new warnings
  ansible.builtin.include_tasks: fail.yml
  vars:
    quorate_cause: >-
      {{ quorate_steps.name }} would get new warnings: {{ quorate_checked.new_warnings | join('; ') }}.
      {{ quorate_unchanged }} Correct that. If it is intended, add
      -e quorate_consent={{ (quorate_consents + ['warnings']) | join(',') }}
  when: quorate_checked.new_warnings | default([]) | length > 0 and 'warnings' not in quorate_consents

- name: Show the warnings that have consent
  ansible.builtin.debug:
    msg: "{{ quorate_checked.new_warnings }}"
  when: quorate_checked.new_warnings | default([]) | length > 0
