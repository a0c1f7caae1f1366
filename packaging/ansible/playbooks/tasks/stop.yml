---
- name: Stop the service before its data changes
  ansible.builtin.systemd:
    name: quorate
    state: stopped
    daemon_reload: true
  when: quorate_steps.stops_first
