---
# Installs the limits that plan.yml or prepare.yml has checked.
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
