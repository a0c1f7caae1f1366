---
- name: Stop at a refusal # noqa: run-once[task]
  ansible.builtin.include_tasks: fail.yml
  vars:
    quorate_cause: "{{ (quorate_described + quorate_result.plan.refusals) | join('\n') }}"
    quorate_described: "{{ quorate_result.plan.words if quorate_result.plan.restore | default({}) else [] }}"
  when: quorate_result.plan.refusals | length > 0
  run_once: true
