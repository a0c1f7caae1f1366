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

# After the settings, because a member does not start without a file that they name.
- name: Remove root's password from a standby's member
  ansible.builtin.file:
    path: "{{ quorate_files }}/root-password"
    state: absent
  when: quorate_steps.removes_root_password

- name: Enable the service
  ansible.builtin.systemd:
    name: "{{ quorate_unit }}"
    enabled: true
    daemon_reload: true
