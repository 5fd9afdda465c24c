# Three managers, nginx in front of them, and two agents. See docs/install.md.
name: garrison

x-confined: &confined
  image: ${GARRISON_IMAGE:-localhost/garrison}
  restart: unless-stopped
  init: true
  read_only: true
  tmpfs: [/tmp]
  cap_drop: [ALL]
  security_opt: [no-new-privileges]

x-manager: &manager
  <<: *confined
  stop_grace_period: 90s
  secrets: [key, password]

x-agent: &agent
  <<: *confined
  command: agent --manager nginx --password-file /run/secrets/password --log /tmp/example.log
  secrets: [password]
  depends_on: [nginx]

services:
  manager-1:
    <<: *manager
    hostname: manager-1
    command: >-
      manager --node-name manager-1 --nodes manager-1,manager-2,manager-3
      --key-file /run/secrets/key --password-file /run/secrets/password
    volumes: ["manager-1:/var/lib/garrison"]
    networks: {default: {ipv4_address: 172.28.15.201}}

  manager-2:
    <<: *manager
    hostname: manager-2
    command: >-
      manager --node-name manager-2 --nodes manager-1,manager-2,manager-3
      --key-file /run/secrets/key --password-file /run/secrets/password
    volumes: ["manager-2:/var/lib/garrison"]
    networks: {default: {ipv4_address: 172.28.15.202}}

  manager-3:
    <<: *manager
    hostname: manager-3
    command: >-
      manager --node-name manager-3 --nodes manager-1,manager-2,manager-3
      --key-file /run/secrets/key --password-file /run/secrets/password
    volumes: ["manager-3:/var/lib/garrison"]
    networks: {default: {ipv4_address: 172.28.15.203}}

  nginx:
    <<: *confined
    image: localhost/garrison-balancer
    build: {context: ., dockerfile: Containerfile.balancer}
    volumes: ["./nginx.conf:/etc/nginx/nginx.conf:ro"]
    ports: ["1514:1514", "1515:1515", "127.0.0.1:8443:8443", "127.0.0.1:55000:55000"]

  agent-1:
    <<: *agent
    hostname: agent-1
    volumes: ["agent-1:/var/lib/garrison"]

  agent-2:
    <<: *agent
    hostname: agent-2
    volumes: ["agent-2:/var/lib/garrison"]

# The nodes have fixed addresses, because nginx resolves names only at its start.
networks:
  default:
    ipam:
      config: [{subnet: 172.28.15.0/24, ip_range: 172.28.15.0/25}]

secrets:
  key: {file: secrets/key}
  password: {file: secrets/password}

volumes:
  manager-1:
  manager-2:
  manager-3:
  agent-1:
  agent-2:
