---
# Ends the run with `quorate_cause`. No `always` around a play can release the locks instead: with that, ansible-core
# 2.14 lets the other hosts go on after one has failed.
- name: Release the locks
  quorate_lock:
    state: absent
  delegate_to: "{{ item }}"
  loop: "{{ groups.quorate }}"
  when: not ansible_check_mode and hostvars[item].quorate_locked.holder is defined
  ignore_unreachable: true
  any_errors_fatal: false
  failed_when: false

- name: Stop the run
  ansible.builtin.fail:
    msg: "{{ quorate_cause }}"
