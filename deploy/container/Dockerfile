# One member of Quorate. The npm package goes in as `npm run release -- --dry-run` leaves it in release/:
#
#   docker build --file deploy/container/Dockerfile --tag quorate:0.8.0 release
#
FROM node:26-slim

COPY quorate-*.tgz /tmp/quorate.tgz
RUN npm install --global --no-audit --no-fund /tmp/quorate.tgz \
 && npm cache clean --force \
 && rm /tmp/quorate.tgz \
 && install -d -o node -g node -m 0700 /var/lib/quorate

USER node
WORKDIR /var/lib/quorate
VOLUME /var/lib/quorate
EXPOSE 2379 2380

# A new cluster needs this file, and a peer secret (QUORATE_PEER_SECRET_FILE), or else QUORATE_INSECURE=true. One that exists needs
# neither, but without authentication it needs QUORATE_ANONYMOUS_CLIENTS=true.
# The variable applies to every command line; CMD repeats it for those who copy the command.
ENV QUORATE_ROOT_PASSWORD_FILE=/run/secrets/root-password

# That it lives; whether it has a quorum is not its container's affair.
HEALTHCHECK --interval=10s --timeout=5s --start-period=30s --retries=6 \
  CMD ["node", "-e", "fetch('http://127.0.0.1:2379/livez').then(({ ok }) => process.exit(ok ? 0 : 1), () => process.exit(1))"]

# Lists, so that no shell stands between: it would not pass on the order to stop.
ENTRYPOINT ["quorate"]
CMD ["serve", "--data-dir=/var/lib/quorate/member", "--listen-client-urls=http://0.0.0.0:2379", "--advertise-client-urls=http://localhost:2379", "--root-password-file=/run/secrets/root-password"]
