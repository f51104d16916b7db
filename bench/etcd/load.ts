/**
 * The load generator: concurrent gRPC calls of one kind, over a minimal HTTP/2 (RFC 9113) client. It shares the machine
 * with the servers, so it must cost far less than a gRPC library. Every server gets the same bytes. A call counts if it
 * returns a message; an error has none.
 */

import { connect } from "node:net";
import { percentilesOf } from "../percentiles.ts";

/** The requests to send. */
export type Load = {
  readonly path: string;
  /** The next message, of less than 64 KiB; null ends the load. It is copied at once. */
  readonly next: () => Uint8Array | null;
  readonly inFlight: number;
  readonly seconds: number;
  /** The token of an authenticated user. */
  readonly token?: string | undefined;
};

/** The result of a load. */
export type LoadResult = {
  readonly perSecond: number;
  readonly failed: number;
  readonly p50Ms: number;
  readonly p99Ms: number;
};

type Tally = { readonly latenciesMs: number[]; failed: number };

const Frame = { data: 0, headers: 1, reset: 3, settings: 4, ping: 6, windowUpdate: 8 } as const;
const [endStream, acknowledges, endHeaders] = [1, 1, 4];
const frameBytesMax = 16_384;
const firstWindow = 65_535;
const firstDynamicIndex = 62;

/** Sends calls until the time is over, and waits for their responses. */
export async function runLoad(url: string, load: Load): Promise<LoadResult> {
  const connections = Math.ceil(load.inFlight / (load.inFlight > 100 ? 20 : 10));
  const tally: Tally = { latenciesMs: [], failed: 0 };
  const beganMs = performance.now();
  const share = { ...load, inFlight: load.inFlight / connections };
  await Promise.all(Array.from({ length: connections }, () => drive(new URL(url), share, tally)));
  const { p50, p99 } = percentilesOf(tally.latenciesMs);
  const perSecond = (1000 * tally.latenciesMs.length) / (performance.now() - beganMs);
  return { perSecond, failed: tally.failed, p50Ms: p50, p99Ms: p99 };
}

/** The headers of the first call, which enter them into the server's table, and of all others (RFC 7541 §6.2.1, §6.1). */
function headerBlocks(host: string, { path, token }: Load): readonly [Buffer, Buffer] {
  const fields = Object.entries({
    ...{ ":method": "POST", ":scheme": "http", ":path": path, ":authority": host },
    ...{ "content-type": "application/grpc", te: "trailers", ...(token === undefined ? {} : { token }) },
  });
  const literal = (text: string): number[] => {
    if (text.length >= 127) throw new RangeError("a header is too long for this load");
    return [text.length, ...Buffer.from(text)];
  };
  return [
    Buffer.from(fields.flatMap(([name, value]) => [0x40, ...literal(name), ...literal(value)])),
    Buffer.from(fields.map((_, place) => 0x80 | (firstDynamicIndex + fields.length - 1 - place))),
  ];
}

function drive({ host, hostname, port }: URL, load: Load, tally: Tally): Promise<void> {
  const socket = connect({ host: hostname, port: Number(port), noDelay: true });
  const untilMs = performance.now() + 1000 * load.seconds;
  const [firstHeaders, laterHeaders] = headerBlocks(host, load);
  const calls = new Map<number, { readonly sentMs: number; isAnswered: boolean }>();
  const out = Buffer.allocUnsafe((load.inFlight + 1) * 65_536);
  const body = Buffer.alloc(65_536);
  let filled = out.write("PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n");
  /** The size of the message in `body` that waits for the flow-control window, or 0. */
  let bodyBytes = 0;
  let window = firstWindow;
  let stream = 1;
  let rest: Buffer = Buffer.alloc(0);

  const write = (type: number, flags: number, id: number, payload: Uint8Array): void => {
    out.writeUInt32BE((payload.length << 8) | type, filled);
    out[filled + 4] = flags;
    out.writeUInt32BE(id, filled + 5);
    out.set(payload, filled + 9);
    filled += 9 + payload.length;
  };
  const prepare = (nowMs: number): boolean => {
    const message = nowMs < untilMs ? load.next() : null;
    if (message === null) return false;
    body.writeUInt32BE(message.length, 1);
    body.set(message, 5);
    bodyBytes = 5 + message.length;
    return true;
  };
  const call = (): void => {
    const sentMs = performance.now();
    while (calls.size < load.inFlight && (bodyBytes > 0 || prepare(sentMs)) && bodyBytes <= window) {
      write(Frame.headers, endHeaders, stream, stream === 1 ? firstHeaders : laterHeaders);
      for (let at = 0; at < bodyBytes; at += frameBytesMax) {
        const end = Math.min(bodyBytes, at + frameBytesMax);
        write(Frame.data, end === bodyBytes ? endStream : 0, stream, body.subarray(at, end));
      }
      calls.set(stream, { sentMs, isAnswered: false });
      stream += 2;
      window -= bodyBytes;
      bodyBytes = 0;
    }
    if (filled > 0) socket.write(Buffer.from(out.subarray(0, filled)));
    filled = 0;
    if (calls.size === 0 && bodyBytes === 0) socket.destroy();
  };
  const take = (bytes: Buffer, at: number, nowMs: number): void => {
    const type = bytes[at + 3];
    const isMarked = ((bytes[at + 4] ?? 0) & 1) !== 0;
    const id = bytes.readUInt32BE(at + 5);
    const open = calls.get(id);
    if (type === Frame.settings && !isMarked) write(type, acknowledges, 0, Buffer.alloc(0));
    else if (type === Frame.ping && !isMarked) write(type, acknowledges, 0, bytes.subarray(at + 9, at + 17));
    else if (type === Frame.windowUpdate && id === 0) window += bytes.readUInt32BE(at + 9);
    if (open === undefined) return;
    if (type === Frame.data) open.isAnswered = true;
    if (type !== Frame.reset && !(type === Frame.headers && isMarked)) return;
    calls.delete(id);
    if (open.isAnswered) tally.latenciesMs.push(nowMs - open.sentMs);
    else tally.failed++;
  };

  // Windows large enough for one response on a stream (SETTINGS_INITIAL_WINDOW_SIZE), and for all on one connection.
  write(Frame.settings, 0, 0, Uint8Array.of(0, 4, 0x7f, 0, 0, 0));
  write(Frame.windowUpdate, 0, 0, Uint8Array.of(0x7f, 0, 0, 0));
  socket.once("connect", call).on("data", (chunk: Buffer) => {
    const bytes = rest.length === 0 ? chunk : Buffer.concat([rest, chunk]);
    const nowMs = performance.now();
    let at = 0;
    for (
      ;
      at + 9 <= bytes.length && at + 9 + bytes.readUIntBE(at, 3) <= bytes.length;
      at += 9 + bytes.readUIntBE(at, 3)
    )
      take(bytes, at, nowMs);
    rest = bytes.subarray(at);
    call();
  });
  return new Promise((resolve, reject) => {
    socket.once("error", reject).once("close", () => {
      tally.failed += calls.size;
      resolve();
    });
  });
}
