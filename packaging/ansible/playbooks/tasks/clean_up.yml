---
- name: Remove the files of the first start
  ansible.builtin.file:
    path: "{{ item }}"
    state: absent
  loop: "{{ quorate_first_start_files.values() | list }}"

- name: Make systemd forget them
  ansible.builtin.systemd:
    daemon_reload: true
