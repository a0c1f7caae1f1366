---
# What happens on all members at once. None of it stops a member that serves in a cluster that is in use.
- name: Stop and disable the source of a promoted standby
  ansible.builtin.import_tasks: retire.yml

- name: Remove what an interrupted first start has left
  ansible.builtin.include_tasks: clean_up.yml
  when: quorate_steps.has_leftovers

- name: Update the services that need no restart
  ansible.builtin.include_tasks: update.yml
  when: quorate_steps.action == 'update'

- name: Give a new standby a user, and save a snapshot of its source # noqa: run-once[task]
  quorate_cluster:
    step: save_seed
    arguments: "{{ item | combine({'without_roles': quorate_result.plan.without_roles}) }}"
  loop: "{{ quorate_result.plan.seeds }}"
  loop_control:
    label: "{{ item.standby }}"
  delegate_to: "{{ quorate_result.plan.callers[item.source] | default(inventory_hostname) }}"
  run_once: true

- name: Start the members that are down
  ansible.builtin.include_tasks: launch.yml
  when: quorate_steps.action == 'start' and not quorate_is_backup | bool
