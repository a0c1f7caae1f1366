---
- name: Report # noqa: run-once[task]
  delegate_to: localhost
  become: false
  run_once: true
  block:
    - name: Check the clusters
      quorate_cluster:
        step: report
        arguments: {cluster: "{{ item }}", started: "{{ quorate_result.plan.started }}"}
      loop: "{{ [] if ansible_check_mode else quorate_result.plan.clusters }}"
      register: quorate_reports

    - name: Find out what the restore has undone
      quorate_cluster:
        step: end_restore
      when: not ansible_check_mode and quorate_result.plan.restore | length > 0
      register: quorate_undone

    - name: Show the clusters' status
      ansible.builtin.debug:
        msg: >-
          {{ quorate_reports.results | map(attribute='lines') | flatten + quorate_result.plan.notes
             + quorate_undone.lines | default([]) }}
      when: quorate_reports.results | default([]) | length > 0

    - name: Fail for what was held back
      ansible.builtin.fail:
        msg: "{{ quorate_result.plan.failures | join('\n') }}"
      when: quorate_result.plan.failures | length > 0
