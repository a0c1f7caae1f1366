---
# Makes the machines match the inventory of `quoratectl setup`. See docs/operate/playbooks.md.
- name: Check the command
  ansible.builtin.import_playbook: plays/command.yml

- name: Deliver files, and start the members that are down
  hosts: quorate
  collections: [ansible.legacy, local.quorate]
  gather_facts: false
  become: true
  strategy: linear
  any_errors_fatal: true
  vars_files: [vars.yml]
  vars:
    quorate_request:
      create: "{{ quorate_create | default('') }}"
      replace: "{{ quorate_member_to_replace | default('') }}"
      upgrade_snapshots: "{{ quorate_upgrade_snapshots | default('') }}"
  tasks:
    - name: Plan
      ansible.builtin.import_tasks: tasks/plan.yml
    - name: Take the steps that need no turn
      when: not ansible_check_mode
      block:
        - name: Deliver files
          ansible.builtin.import_tasks: tasks/deliver.yml
        - name: Save a snapshot before the version changes
          ansible.builtin.include_tasks: tasks/snapshot.yml
          when: quorate_result.plan.snapshot | length > 0
        - name: Start and stop members
          ansible.builtin.import_tasks: tasks/members.yml
        - name: Order the turns
          ansible.builtin.add_host:
            name: "{{ item }}"
            groups: quorate_turns
          loop: "{{ quorate_result.plan.turns }}"
          changed_when: false

- name: Add and restart services, one at a time
  hosts: quorate_turns
  serial: 1
  collections: [ansible.legacy, local.quorate]
  gather_facts: false
  become: true
  strategy: linear
  any_errors_fatal: true
  vars_files: [vars.yml]
  tasks:
    - name: Take the member's turn
      block:
        - name: Check that no other run has taken the lock over
          quorate_lock: {}
          register: quorate_held
          failed_when: false
        - name: Yield to that run
          ansible.builtin.fail:
            msg: "{{ quorate_held.holder.who }} has taken over from this run. Repeat yours when that one has ended."
          when: quorate_held.holder | default({}) | length > 0
        - name: Add the member
          ansible.builtin.include_tasks: tasks/join.yml
          when: quorate_steps.action == 'join'
        - name: Restart the member
          ansible.builtin.include_tasks: tasks/restart.yml
          when: quorate_steps.action == 'restart'
        - name: Start the backup service
          ansible.builtin.include_tasks: tasks/backup.yml
          when: quorate_steps.action == 'start' and quorate_is_backup | bool
      rescue:
        - name: End the run
          ansible.builtin.include_tasks: tasks/fail.yml
          vars:
            quorate_cause: "{{ ansible_failed_result.msg | default('A task has failed; see above.') }}"

- name: Report
  hosts: quorate
  collections: [ansible.legacy, local.quorate]
  gather_facts: false
  become: true
  strategy: linear
  any_errors_fatal: true
  vars_files: [vars.yml]
  tasks:
    - name: Report
      ansible.builtin.import_tasks: tasks/report.yml
