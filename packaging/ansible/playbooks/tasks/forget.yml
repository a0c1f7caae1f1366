---
- name: Delete the copy of the previous settings
  ansible.builtin.file:
    path: "{{ quorate_kept }}"
    state: absent
  when: quorate_steps.way_back | length > 0
