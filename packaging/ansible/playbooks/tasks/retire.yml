---
- name: Stop and disable a service that is no longer needed
  ansible.builtin.systemd:
    name: quorate
    state: stopped
    enabled: false
  when: quorate_steps.action == 'retire'
