---
# Without our inventory, or with tags, Ansible would skip all other plays in silence. An ordinary run skips this one,
# because its group is empty.
- name: Check the command
  hosts: >-
    {{ 'quorate_turns' if 'quorate_turns' in groups and 'all' in ansible_run_tags and not ansible_skip_tags
       else 'localhost,quorate' if 'quorate' in groups and ansible_limit is defined else 'localhost' }}
  collections: [ansible.legacy, local.quorate]
  gather_facts: false
  any_errors_fatal: true
  tags: always
  tasks:
    - name: Check the inventory and the tags # noqa: run-once[task]
      quorate_command: {}
      run_once: true
