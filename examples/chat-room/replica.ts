import { join } from "quorate";
import { WebSocketServer } from "ws";

const { HOST: host = "127.0.0.1", PEERS: peers, SECRET: secret, DATA_DIR: dataDir } = process.env;
const { PORT = 3000, PEER_PORT = 2380, TTL_SECONDS = 10 } = process.env;
const [port, coordination] = [Number(PEER_PORT), { ttlSeconds: Number(TTL_SECONDS) }];

export const cluster = await join({ peers, expect: 3, secret, dataDir, host, port, coordination });

export const sockets = new WebSocketServer({ host, port: Number(PORT), maxPayload: 64 * 1024 }, () =>
  console.log(`listening on ws://${host}:${PORT}`),
);

for (const signal of ["SIGINT", "SIGTERM"])
  process.on(signal, () => {
    sockets.close();
    void cluster.close();
  });
