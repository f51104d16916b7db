import { EventEmitter, once } from "node:events";
import { cluster, sockets } from "./replica.ts";
import { claimLog } from "./store.ts";

const rooms = cluster.shards("rooms", ({ key, fencingToken }) => {
  const [{ texts, append }, events] = [claimLog(key, fencingToken), new EventEmitter().setMaxListeners(0)];
  return {
    say: (text: string) => void events.emit("said", append(text)),
    async *from(next: number, { signal }) {
      for (; ; await once(events, "said", { signal })) while (next < texts.length) yield texts[next++];
    },
  };
});

sockets.on("connection", (socket, { url = "/" }) => {
  const [left, sent] = [new AbortController(), { count: 0 }];
  const report = (error: unknown) => socket.send(String(error));
  const relay = async () => {
    for await (const text of rooms.stream(url, "from", () => sent.count, { signal: left.signal }))
      socket.send(`${++sent.count}: ${text}`);
  };
  socket.on("message", (text: Buffer) => void rooms.call(url, "say", text.toString()).catch(report));
  socket.on("close", () => left.abort()).on("error", () => left.abort());
  relay().catch(() => socket.close());
});
