---
# Installs the settings that prepare.yml has checked, or that the service already runs with.
- name: Install plugins.toml
  ansible.builtin.copy:
    content: "{{ quorate_steps.plugins }}"
    dest: "{{ quorate_steps.plugins_file }}"
    group: quorate
    mode: "0640"
  when: quorate_steps.plugins | length > 0
  diff: false

- name: Write the settings
  quorate_settings:
    path: "/etc/default/{{ quorate_unit }}"
    block: "{{ quorate_steps.block | to_json | b64encode }}"
    absorbed: "{{ quorate_steps.absorbed }}"
  when: quorate_steps.writes_settings

- name: Enable the service
  ansible.builtin.systemd:
    name: "{{ quorate_unit }}"
    enabled: true
    daemon_reload: true
