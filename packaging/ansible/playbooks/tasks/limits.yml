---
# A running member only warns of an invalid file, but would not start with it.
- name: Check limits.toml by itself
  quorate_check:
    request: "{{ quorate_limits_check | to_json | b64encode }}"
  vars:
    quorate_limits_check:
      limits: "{{ lookup('ansible.builtin.file', quorate_steps.limits) }}"
      plugins: "# the defaults"
      plugins_file: "{{ quorate_files }}/plugins.toml"
  register: quorate_checked
  when: quorate_steps.limits | length > 0

- name: Stop at invalid limits
  ansible.builtin.include_tasks: fail.yml
  vars:
    quorate_cause: >-
      {{ quorate_steps.limits }} was not delivered: {{ quorate_checked.error }}. Correct it, and repeat the run.
  when: quorate_checked.error | default('') | length > 0

- name: Install limits.toml
  ansible.builtin.copy:
    src: "{{ quorate_steps.limits }}"
    dest: "{{ quorate_files }}/limits.toml"
    group: quorate
    mode: "0640"
    backup: true
  when: quorate_steps.limits | length > 0

- name: Record which limits.toml was delivered
  ansible.builtin.copy:
    content: "{{ quorate_steps.limits_record }}"
    dest: "{{ quorate_files }}/.limits.toml.sha256"
    mode: "0644"
  when: quorate_steps.limits_record | length > 0
  diff: false
