---
- name: Report # noqa: run-once[task]
  delegate_to: localhost
  become: false
  run_once: true
  block:
    - name: Check the clusters
      quorate_cluster:
        step: report
        arguments:
          cluster: "{{ item }}"
          started: "{{ quorate_result.plan.started }}"
          old_errors: "{{ quorate_old_errors[item] }}"
      loop: "{{ [] if ansible_check_mode else quorate_result.plan.clusters }}"
      register: quorate_reports

    - name: Find out what the restore has undone
      quorate_cluster:
        step: end_restore
      when: >-
        not ansible_check_mode and quorate_result.plan.restore | length > 0
        and quorate_reports.results[0].lines | length > 0
      register: quorate_undone

    - name: Show the clusters' status
      ansible.builtin.debug:
        msg: "{{ quorate_lines }}"
      vars:
        quorate_lines: >-
          {{ quorate_reports.results | default([]) | map(attribute='lines') | flatten + quorate_result.plan.notes
             + quorate_undone.lines | default([]) }}
      when: quorate_lines | length > 0

- name: Release the locks
  quorate_lock:
    state: absent
  when: not ansible_check_mode and quorate_locked.holder is defined
  ignore_unreachable: true
  any_errors_fatal: false
  failed_when: false

- name: Fail for what was held back, or has gone wrong # noqa: run-once[task]
  ansible.builtin.fail:
    msg: "{{ quorate_failures | join('\n') }}"
  vars:
    quorate_failures: >-
      {{ quorate_result.plan.failures + quorate_reports.results | default([]) | map(attribute='failures') | flatten }}
  when: quorate_failures | length > 0
  run_once: true
