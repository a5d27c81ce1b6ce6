# Three nodes on one machine. Run this once, in this directory:
#
#   docker compose run --rm secrets
#
# It creates secrets/seal.key and secrets/join.secret. Back up seal.key: without it, the data cannot
# be read; with it, anyone can read the data. Then run:
#
#   docker compose up --detach
#   docker compose exec kms-0 keystead account create 111122223333   # when they are healthy
#
# The nodes start and form a cluster automatically. The last command prints the first access key.

x-image: &image
  image: ${KEYSTEAD_IMAGE:-keystead}
  # Only if the image is not there.
  build:
    context: ../..
    dockerfile: deploy/container/Containerfile

x-config: &config ./keystead.toml:/etc/keystead/keystead.toml:ro,z

x-node: &node
  <<: *image
  command: [server, --config, /etc/keystead/keystead.toml]
  secrets: [seal.key, join.secret]
  healthcheck:
    # The image has no HTTP client, but bash can send this request.
    test:
      - CMD
      - bash
      - -c
      - >-
        exec 3<>/dev/tcp/127.0.0.1/9472 && printf 'GET /readyz HTTP/1.0\r\n\r\n' >&3
        && read -r _ status _ <&3 && [ "$$status" = 200 ]
    interval: 5s
    timeout: 5s
    start_period: 60s
  restart: unless-stopped
  stop_grace_period: 30s
  read_only: true
  cap_drop: [ALL]
  security_opt: ["no-new-privileges:true"]

services:
  kms-0:
    <<: *node
    environment:
      KEYSTEAD_NAME: kms-0
      KEYSTEAD_CLUSTER_ADVERTISE: kms-0:9471
    ports: ["127.0.0.1:9470:9470"]
    volumes: [*config, data-0:/var/lib/keystead, audit-0:/var/log/keystead]

  kms-1:
    <<: *node
    environment:
      KEYSTEAD_NAME: kms-1
      KEYSTEAD_CLUSTER_ADVERTISE: kms-1:9471
    ports: ["127.0.0.1:9480:9470"]
    volumes: [*config, data-1:/var/lib/keystead, audit-1:/var/log/keystead]

  kms-2:
    <<: *node
    environment:
      KEYSTEAD_NAME: kms-2
      KEYSTEAD_CLUSTER_ADVERTISE: kms-2:9471
    ports: ["127.0.0.1:9490:9470"]
    volumes: [*config, data-2:/var/lib/keystead, audit-2:/var/log/keystead]

  # Creates missing secret files. Compose mounts them with their owner and mode, and a node requires
  # that only its user can read the seal file: chown needs root.
  secrets:
    <<: *image
    profiles: [setup]
    user: root
    network_mode: none
    entrypoint: [bash, -euc]
    command:
      - |
        umask 077
        [ -e /secrets/seal.key ] || head -c 32 /dev/urandom >/secrets/seal.key
        [ -e /secrets/join.secret ] || head -c 32 /dev/urandom | base64 -w 0 >/secrets/join.secret
        chmod 0400 /secrets/seal.key /secrets/join.secret
        chown 10001:10001 /secrets/seal.key /secrets/join.secret
    volumes: ["./secrets:/secrets:z"]

secrets:
  seal.key:
    file: secrets/seal.key
  join.secret:
    file: secrets/join.secret

volumes:
  data-0:
  data-1:
  data-2:
  audit-0:
  audit-1:
  audit-2:
