---
# Makes the machines match the inventory of `quoratectl setup`. See docs/operate/playbooks.md.
- name: Deliver files, and start the members that are down
  hosts: quorate
  gather_facts: false
  become: true
  any_errors_fatal: true
  vars_files: [vars.yml]
  module_defaults: &cluster
    quorate_cluster:
      folder: "{{ quorate_folder }}"
      layout: "{{ quorate_layout }}"
      program: "{{ quorate_program }}"
      seconds: "{{ quorate_seconds }}"
  tasks:
    - name: Plan
      ansible.builtin.import_tasks: tasks/plan.yml
      vars:
        quorate_request:
          create: "{{ quorate_create | default('') }}"
          replace: "{{ quorate_member_to_replace | default('') }}"
    - name: Take the steps that need no turn
      when: not ansible_check_mode
      block:
        - name: Deliver files
          ansible.builtin.import_tasks: tasks/deliver.yml
        - name: Start and stop members
          ansible.builtin.import_tasks: tasks/members.yml
        - name: Order the turns
          ansible.builtin.add_host:
            name: "{{ item }}"
            groups: quorate_turns
          loop: "{{ quorate_result.plan.turns }}"
          changed_when: false

- name: Add and restart members, one at a time
  hosts: quorate_turns
  serial: 1
  gather_facts: false
  become: true
  any_errors_fatal: true
  vars_files: [vars.yml]
  module_defaults: *cluster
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
      rescue:
        - name: End the run
          ansible.builtin.include_tasks: tasks/fail.yml
          vars:
            quorate_cause: "{{ ansible_failed_result.msg | default('A task has failed; see above.') }}"

- name: Start the backup service, and report
  hosts: quorate
  gather_facts: false
  become: true
  any_errors_fatal: true
  vars_files: [vars.yml]
  module_defaults: *cluster
  tasks:
    - name: Start the backup service
      ansible.builtin.include_tasks: tasks/backup.yml
      when: not ansible_check_mode and quorate_is_backup | bool and quorate_steps.action == 'start'
    - name: Report
      ansible.builtin.import_tasks: tasks/report.yml
