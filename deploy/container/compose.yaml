# Three members of Quorate. See ../README.md for the image, the secrets, and "quorate init" after the first start.
#
# Each member is a service with a named volume. Replicas of one service would share a named volume, and lose anonymous ones at
# `docker compose down`.
x-member: &member
  image: quorate:0.8.0
  command:
    - serve
    - --join=quorate
    - --expect=3
    - --peer-secret-file=/run/secrets/peer-secret
    - --root-password-file=/run/secrets/root-password
    - --data-dir=/var/lib/quorate/member
    - --listen-client-urls=http://0.0.0.0:2379
  restart: unless-stopped
  # For the handover, and the last upload to an archive.
  stop_grace_period: 30s
  secrets: [peer-secret, root-password]
  # The name "quorate" stands for all members.
  networks: { default: { aliases: [quorate] } }
  # Each container gets a free port of the host.
  ports: ["127.0.0.1::2379"]

services:
  quorate-1: { <<: *member, hostname: quorate-1, volumes: ["data-1:/var/lib/quorate"] }
  quorate-2: { <<: *member, hostname: quorate-2, volumes: ["data-2:/var/lib/quorate"] }
  quorate-3: { <<: *member, hostname: quorate-3, volumes: ["data-3:/var/lib/quorate"] }

volumes:
  data-1:
  data-2:
  data-3:

secrets:
  peer-secret: { file: ./peer-secret }
  root-password: { file: ./root-password }
