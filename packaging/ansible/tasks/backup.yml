---
- name: Prepare
  ansible.builtin.import_tasks: prepare.yml

- name: Give the backup service a user
  quorate_cluster:
    step: add_user
    arguments: {name: "{{ quorate_steps.name }}"}
  when: quorate_steps.first_files | length > 0
  delegate_to: localhost
  become: false

- name: Install the settings
  ansible.builtin.import_tasks: update.yml

- name: Start the backup service
  ansible.builtin.systemd:
    name: quorate-backup
    state: restarted
