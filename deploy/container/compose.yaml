# Three members of Quorate. See ../README.md for the image and the secret.
services:
  quorate:
    image: quorate:0.1.0
    command:
      - serve
      - --join=quorate
      - --bootstrap-expect=3
      - --peer-secret-file=/run/secrets/peer-secret
      - --data-dir=/var/lib/quorate/member
      - --listen-client-urls=http://0.0.0.0:2379
    deploy: { replicas: 3 }
    restart: unless-stopped
    secrets: [peer-secret]
    # Each container has a volume of its own, and a free port of the host.
    volumes: [/var/lib/quorate]
    ports: ["127.0.0.1::2379"]

secrets:
  peer-secret: { file: ./peer-secret }
