---
# One step of a delivery. It reaches all machines, and has taken effect, before the next begins.
- name: Install the step's files
  ansible.builtin.import_tasks: files.yml

- name: Wait for the reload, which takes up to a second
  ansible.builtin.wait_for:
    timeout: 2
  when: quorate_batch | length > 0
