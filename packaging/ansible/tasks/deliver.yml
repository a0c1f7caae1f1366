---
# What running services take without a restart. module_utils/quorate/certificates.py explains the order.
- name: Keep founders that lose their data from forming a second cluster
  ansible.builtin.lineinfile:
    path: /etc/default/quorate
    regexp: '^\s*ETCD_INITIAL_CLUSTER_STATE\s*='
    line: ETCD_INITIAL_CLUSTER_STATE=existing
  when: quorate_steps.ends_founding
  diff: false

- name: Deliver new CAs, then certificates, and then remove old CAs
  ansible.builtin.include_tasks: reload.yml
  vars:
    quorate_batch: "{{ quorate_steps[quorate_step] }}"
  loop: [trust, files, retire]
  loop_control:
    loop_var: quorate_step
  when: quorate_result.plan.delivers

# With expired certificates, the clusters could not be asked before.
- name: Decide again
  ansible.builtin.include_tasks: decide.yml
  when: quorate_result.plan.delivers
