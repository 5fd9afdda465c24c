- name: Install the managers one after the other, so that an upgrade keeps the majority
  hosts: garrison_managers
  serial: 1
  become: true
  roles: [garrison]

- name: Install the agents of the other hosts
  hosts: garrison_agents:!garrison_managers
  become: true
  roles: [garrison]
