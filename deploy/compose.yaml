# Three secured nodes on one machine. docs/operations/containers.md explains this file.
name: torc

x-container: &container
  image: localhost/torc
  pull_policy: never
  read_only: true
  cap_drop: [ALL]
  security_opt: ["no-new-privileges:true"]

x-secret: &secret
  <<: *container
  network_mode: none
  # A new volume takes its owner from the image's folder, and only this one belongs to Torc's user.
  volumes: ["secrets:/var/lib/torc"]

x-node: &node
  <<: *container
  depends_on:
    password: {condition: service_completed_successfully}
  restart: unless-stopped
  stop_grace_period: 30s
  tmpfs: [/tmp]
  # Healthy means that the whole cluster is: `up --wait` and dependent services wait for that.
  healthcheck:
    test: [CMD, torc, cluster, wait, --hints, --timeout, "5"]
    interval: 10s
    timeout: 10s
    start_period: 1m

x-settings: &settings
  TORC_JOIN: n1:7001,n2:7001,n3:7001
  TORC_TOKEN_FILE: /etc/torc/token
  TORC_PASSWORD_FILE: /etc/torc/password
  # Clients need the password, but no TLS. Remove this before you publish a port beyond 127.0.0.1.
  TORC_ALLOW: plain_clients

services:
  token:
    <<: *secret
    command: [token, new, --if-missing, /var/lib/torc/token]

  password:
    <<: *secret
    command: [token, new, --if-missing, /var/lib/torc/password]
    depends_on:
      token: {condition: service_completed_successfully}

  n1:
    <<: *node
    environment:
      <<: *settings
      TORC_NAME: n1
      TORC_ADVERTISE: n1
      TORC_CLIENT_ADVERTISE: 127.0.0.1:7010
    ports: ["127.0.0.1:7012:7002", "127.0.0.1:7013:7003", "127.0.0.1:7014:7004"]
    volumes: ["n1:/var/lib/torc", "secrets:/etc/torc:ro"]

  n2:
    <<: *node
    environment:
      <<: *settings
      TORC_NAME: n2
      TORC_ADVERTISE: n2
      TORC_CLIENT_ADVERTISE: 127.0.0.1:7020
    ports: ["127.0.0.1:7022:7002", "127.0.0.1:7023:7003", "127.0.0.1:7024:7004"]
    volumes: ["n2:/var/lib/torc", "secrets:/etc/torc:ro"]

  n3:
    <<: *node
    environment:
      <<: *settings
      TORC_NAME: n3
      TORC_ADVERTISE: n3
      TORC_CLIENT_ADVERTISE: 127.0.0.1:7030
    ports: ["127.0.0.1:7032:7002", "127.0.0.1:7033:7003", "127.0.0.1:7034:7004"]
    volumes: ["n3:/var/lib/torc", "secrets:/etc/torc:ro"]

volumes:
  secrets:
  n1:
  n2:
  n3:
