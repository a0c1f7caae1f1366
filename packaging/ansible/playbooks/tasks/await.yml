---
- name: Wait for the rest of quorate_timeout
  quorate_await:
    seconds: "{{ quorate_variables_checked.seconds - 30 }}"
    peer_urls: "{{ quorate_peer_urls }}"
  register: quorate_awaited_again
  when: quorate_awaited.is_starting and quorate_variables_checked.seconds > 30

- name: Stop at a member that does not serve
  ansible.builtin.include_tasks: go_back.yml
  vars:
    quorate_trouble: >-
      {{ quorate_steps.name }} does not serve. {{ quorate_awaited_again.cause | default(quorate_awaited.cause) }}
  when: not quorate_awaited_again.is_serving | default(false)
