/**
 * One member of the replicated SQLite database, with an HTTP interface. See README.md.
 */

import { readFileSync } from "node:fs";
import { createServer, type IncomingMessage } from "node:http";
import { json } from "node:stream/consumers";
import { parseArgs } from "node:util";
import { startMember } from "quorate";
import { type Command, sqlite } from "./sqlite.ts";

const { values: flags } = parseArgs({
  options: {
    name: { type: "string", default: "a" },
    listen: { type: "string", default: "127.0.0.1:7001" },
    join: { type: "string", default: "127.0.0.1:7001" },
    expect: { type: "string", default: "1" },
    token: { type: "string", default: "sqlite" },
    port: { type: "string", default: "8001" },
    "data-dir": { type: "string", default: "quorate-data/sqlite" },
    "secret-file": { type: "string" },
  },
});

const dataDir = `${flags["data-dir"]}/${flags.name}`;
const member = await startMember({
  machine: sqlite,
  name: flags.name,
  listen: flags.listen,
  join: flags.join,
  bootstrapExpect: Number(flags.expect),
  token: flags.token,
  dataDir,
  ...(flags["secret-file"] === undefined ? {} : { secret: readFileSync(flags["secret-file"], "utf8") }),
});

async function handle(request: IncomingMessage): Promise<unknown> {
  if (request.url === "/status") return member.member.status();
  if (request.url === "/backup") return member.backup(`${dataDir}.backup`).then(() => `${dataDir}.backup`);
  const { id, sql, values = [] } = (await json(request)) as Command & { id?: string };
  if (request.url !== "/execute") return member.read(({ query }) => query(sql, values));
  const result = await member.propose({ sql, values }, id === undefined ? {} : { id });
  if (!("error" in result)) return result;
  const message = await member.read(({ explain }) => explain(result.index), { consistency: "stale" });
  return { error: result.error, message };
}

function toJson(_: string, value: unknown): unknown {
  if (value instanceof Uint8Array) return Buffer.from(value).toString("base64");
  return typeof value === "bigint" ? String(value) : value;
}

const server = createServer((request, response) => {
  handle(request).then(
    (result) => response.end(`${JSON.stringify(result, toJson)}\n`),
    (error: unknown) => response.writeHead(503).end(`${String(error)}\n`),
  );
}).listen(Number(flags.port), "127.0.0.1");

process.once("SIGTERM", () => void member.stop().then(() => server.close().closeAllConnections()));
