import { EventEmitter, once } from "node:events";
import { cluster, sockets } from "./replica.ts";
import { claimLog } from "./store.ts";

const rooms = cluster.shards("rooms", ({ key, fencingToken }) => {
  const [log, events] = [claimLog(key, fencingToken), new EventEmitter().setMaxListeners(0)];
  return {
    say: (text: string) => void events.emit("said", log.append(text)),
    async *from(next: number, { signal }) {
      for (;;) next < log.texts.length ? yield log.texts[next++] : await once(events, "said", { signal });
    },
  };
});

sockets.on("connection", async (socket, { url = "/" }) => {
  const [left, sent] = [new AbortController(), { count: 0 }];
  socket.on("close", () => left.abort()).on("error", () => left.abort());
  socket.on("message", (text) => rooms.call(url, "say", `${text}`).catch((error) => socket.send(`${error}`)));
  try {
    for await (const text of rooms.stream(url, "from", () => sent.count, { signal: left.signal }))
      socket.send(`${++sent.count}: ${text}`);
  } catch {
    socket.close();
  }
});
