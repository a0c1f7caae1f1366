---
- name: Stop at a refusal # noqa: run-once[task]
  ansible.builtin.include_tasks: fail.yml
  vars:
    quorate_cause: "{{ quorate_result.plan.refusals | join('\n') }}"
  when: quorate_result.plan.refusals | length > 0
  run_once: true
