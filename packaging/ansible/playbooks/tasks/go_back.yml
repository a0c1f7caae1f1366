---
# Ends the run with `quorate_trouble`. First, while the run still has its locks, it puts back what keep.yml has copied.
- name: Go back
  when: quorate_steps.way_back | length > 0
  block:
    - name: Put the previous settings back
      ansible.builtin.command:
        argv: "{{ ['sh', '-ec', quorate_script, quorate_kept] + quorate_steps.way_back }}"
      vars:
        quorate_script: |
          test -d "$0"
          for file; do
            kept=$0/$(basename "$file") file=$(realpath -m "$file")
            if [ -e "$kept" ]; then
              cp -a "$kept" "$file.part"
              sync "$file.part"
              mv "$file.part" "$file"
            else
              rm -f "$file"
            fi
          done
          rm -r "$0"
      register: quorate_put_back
      changed_when: true
      failed_when: false
    - name: Restart with the previous settings
      ansible.builtin.systemd:
        name: "{{ quorate_unit }}"
        state: restarted
      when: quorate_put_back.rc | default(1) == 0
      failed_when: false
    - name: Wait until the member serves again
      quorate_await:
        seconds: "{{ quorate_variables_checked.seconds }}"
        peer_urls: "{{ quorate_peer_urls }}"
      register: quorate_returned
      when: quorate_put_back.rc | default(1) == 0 and not quorate_is_backup | bool

- name: Stop at the service that has failed
  ansible.builtin.include_tasks: fail.yml
  vars:
    quorate_cause: >-
      {{ quorate_trouble }}{% if not quorate_steps.way_back %}{% elif quorate_put_back.rc | default(1) != 0 %}
      Its previous settings are in {{ quorate_kept }}, and could not be put back: {{ quorate_put_back.stderr
      | default(quorate_put_back.msg) }}{% elif quorate_returned.is_serving | default(true) %}
      It was restarted with its previous settings.{% else %}
      It has its previous settings again, but does not serve with them either. {{ quorate_returned.cause }}{% endif %}
