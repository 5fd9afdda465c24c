- name: Create the home folder of the {{ garrison_kind }}
  ansible.builtin.command:
    argv: "{{ ['garrison', 'init', garrison_kind, '--home', garrison_home] + garrison_options }}"
    stdin: "{{ garrison_input }}"
    creates: "{{ garrison_home }}/etc/ossec.conf"
  no_log: true
  register: garrison_creation
  failed_when: false

- name: Show the faults that no_log has hidden
  ansible.builtin.fail:
    msg: "{{ garrison_creation.stderr | default(garrison_creation.msg, true) }}"
  when: garrison_creation.rc != 0

- name: Start the {{ garrison_kind }}
  ansible.builtin.systemd:
    name: garrison-{{ garrison_kind }}
    enabled: true
    state: started
  when: not (ansible_check_mode and garrison_creation is changed)
