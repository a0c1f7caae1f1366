---
# Replaces the member `quorate_replace` with an empty one at its address in the inventory, and then does what
# deploy.yml does. It does not need the old machine. See docs/operate/members.md.
- name: Check the request
  hosts: quorate
  gather_facts: false
  any_errors_fatal: true
  tasks:
    - name: Require a member
      ansible.builtin.fail:
        msg: Name the member, as in -e quorate_replace=n3
      when: quorate_replace | default('') | string == ''

- name: Replace the member
  ansible.builtin.import_playbook: deploy.yml
  vars:
    quorate_member_to_replace: "{{ quorate_replace }}"
