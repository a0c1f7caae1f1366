---
# The turn of a new member, or of one that takes another's place.
- name: Prepare
  ansible.builtin.import_tasks: prepare.yml

- name: Stop what ran here before
  ansible.builtin.import_tasks: stop.yml

- name: Add the member as a learner, in place of an old one of its name
  quorate_cluster:
    step: add_member
    arguments: {host: "{{ inventory_hostname }}", aside: "{{ quorate_steps.aside }}"}
  register: quorate_added
  when: quorate_steps.stops_first

- name: Start
  ansible.builtin.import_tasks: start.yml
  vars:
    quorate_joining: {ETCD_INITIAL_CLUSTER: "{{ quorate_added.initial_cluster | default('') }}"}

- name: Promote the member once it has caught up
  quorate_cluster:
    step: promote
    arguments: {host: "{{ inventory_hostname }}"}
