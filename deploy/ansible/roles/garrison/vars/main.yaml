garrison_kinds: >-
  {{ (['manager'] if 'garrison_managers' in group_names else [])
     + (['agent'] if 'garrison_agents' in group_names else []) }}
garrison_package_names: "{{ ['common'] + garrison_kinds }}"
garrison_copies: "{% for name in garrison_package_names %} /var/cache/garrison-{{ name }}.deb{% endfor %}"
garrison_architecture: "{{ {'x86_64': 'amd64', 'aarch64': 'arm64'}[ansible_facts.architecture] }}"
garrison_package_files: "{{ garrison_packages }}/garrison-{{ item }}_*_{{ garrison_architecture }}.deb"
