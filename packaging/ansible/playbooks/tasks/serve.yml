---
# Starts or restarts a member, and waits until it serves.
# Members that start together wait for each other, so none may block the others' tasks yet.
- name: Start the member
  ansible.builtin.systemd:
    name: quorate
    state: "{{ 'restarted' if quorate_steps.needs_restart else 'started' }}"
    no_block: "{{ quorate_steps.action != 'restart' }}"
  failed_when: false

# The first wait is short, so that an operator soon learns of a closed port.
- name: Wait until the member serves
  quorate_await:
    seconds: "{{ [quorate_variables_checked.seconds, 30] | min }}"
    peer_urls: "{{ quorate_peer_urls }}"
    warns: "{{ quorate_variables_checked.seconds > 30 }}"
  register: quorate_awaited
  when: quorate_steps.awaits_start

- name: Wait longer, or stop
  ansible.builtin.include_tasks: await.yml
  when: not quorate_awaited.is_serving | default(true)
