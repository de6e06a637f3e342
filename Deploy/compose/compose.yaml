# Three nodes of Posthouse behind HAProxy, on one machine: to try things on, or as a pattern.
#
#   docker compose build && docker compose up --wait      in this folder; see
#   Docs/Guides/Install.md#docker-and-podman
#
# Mail goes to ports 25, 465 and 587 of this machine. The addresses are those of the sample in
# Deploy/haproxy; change the network here, there and in settings/ if 10.0.0.0/24 is taken.
name: posthouse

x-image: &image
  image: ${POSTHOUSE_IMAGE:-posthouse}

x-node: &node
  <<: *image
  user: "1000:1000"
  read_only: true
  cap_drop: [ALL]
  # Lets that user listen on port 25. Docker sets this by itself, Podman does not.
  sysctls: {net.ipv4.ip_unprivileged_port_start: 0}
  security_opt: [no-new-privileges]
  restart: unless-stopped
  # A drain ends transactions in progress: under 10 s with healthy peers.
  stop_grace_period: 2m
  depends_on: {secrets: {condition: service_completed_successfully}}
  healthcheck:
    # In a cluster with a leader, whether or not all others are there (10: degraded).
    test: [CMD-SHELL, "posthouse cluster health || test $$? -eq 10"]
    interval: 5s
    timeout: 5s
    retries: 6
    start_period: 60s

x-volumes:
  - &settings ./settings/posthouse.toml:/etc/posthouse/posthouse.toml:ro
  - &secrets secrets:/secret:ro

services:
  # At the first start: the secret by which the nodes join, and a certificate for SMTP.
  secrets:
    <<: *image
    build: {context: ../.., dockerfile: Deploy/compose/Dockerfile}
    network_mode: none
    volumes: ["secrets:/secret"]
    entrypoint: [sh, -ec]
    command:
      - |
        cd /secret && umask 077
        test -s relay.pem || openssl req -x509 -newkey rsa:2048 -noenc -days 3650 \
          -keyout relay.key -out relay.pem -subj /CN=relay.example.com \
          -addext subjectAltName=DNS:relay.example.com,DNS:localhost
        test -s join || openssl rand -hex 32 >join
        chown 1000:1000 *
  a:
    <<: *node
    volumes:
      - *settings
      - *secrets
      - ./settings/a.toml:/etc/posthouse/posthouse.d/node.toml:ro
      - data-a:/var/lib/posthouse
    networks: {mail: {ipv4_address: 10.0.0.1}}
  b:
    <<: *node
    volumes:
      - *settings
      - *secrets
      - ./settings/b.toml:/etc/posthouse/posthouse.d/node.toml:ro
      - data-b:/var/lib/posthouse
    networks: {mail: {ipv4_address: 10.0.0.2}}
  c:
    <<: *node
    volumes:
      - *settings
      - *secrets
      - ./settings/c.toml:/etc/posthouse/posthouse.d/node.toml:ro
      - data-c:/var/lib/posthouse
    networks: {mail: {ipv4_address: 10.0.0.3}}

  haproxy:
    image: docker.io/library/haproxy:2.6
    # It gives its rights up itself, as the sample says.
    user: root
    # The cluster makes its authority only when it starts, so the health checks go without it.
    # Without maxconn, HAProxy makes do with the container's limit of open files.
    entrypoint: [sh, -ec]
    command:
      - |
        sed 's/verify required .*/verify none/; /maxconn/d' /sample.cfg >/run/haproxy/haproxy.cfg
        exec haproxy -W -db -f /run/haproxy/haproxy.cfg
    restart: unless-stopped
    tmpfs: [/run/haproxy]
    volumes: ["../haproxy/haproxy.cfg:/sample.cfg:ro"]
    ports: ["25:25", "465:465", "587:587"]
    networks: {mail: {ipv4_address: 10.0.0.250}}
    depends_on: [a, b, c]

# Each node's queue outlives its container.
volumes: {secrets: {}, data-a: {}, data-b: {}, data-c: {}}

networks:
  mail:
    ipam:
      config:
        - subnet: 10.0.0.0/24
          gateway: 10.0.0.254
