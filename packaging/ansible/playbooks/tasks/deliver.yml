---
# What running services take without a restart. module_utils/quorate/certificates.py explains the order.
- name: Record the folder
  ansible.builtin.import_tasks: record.yml

- name: End the founding
  ansible.builtin.include_tasks: end_founding.yml
  when: quorate_steps.ends_founding

- name: Deliver new CAs, then certificates, and then remove old CAs
  ansible.builtin.include_tasks: reload.yml
  vars:
    quorate_batch: "{{ quorate_steps[quorate_step] }}"
  loop: [trust, files, retire]
  loop_control:
    loop_var: quorate_step
  when: quorate_result.plan.delivers

- name: Deliver limits
  ansible.builtin.include_tasks: limits.yml
  when: quorate_steps.first_files | length == 0 and (quorate_steps.limits + quorate_steps.limits_record) | length > 0

# With expired certificates, the clusters could not be asked before.
- name: Decide again
  ansible.builtin.include_tasks: decide.yml
  vars:
    quorate_earlier_errors: "{{ quorate_result.plan.errors }}"
  when: quorate_result.plan.delivers

- name: Stop at a refusal
  ansible.builtin.import_tasks: refuse.yml
