import { createInterface } from "node:readline";
import { createServer } from "vite";

const vite = await createServer({ appType: "custom", server: { middlewareMode: true, ws: false } });
const load = () => vite.environments.ssr.runner.import("/jobs.js");
await load();

// Each line names a command of the machine, or `activate`.
for await (const line of createInterface({ input: process.stdin })) {
  const { till } = await load();
  const call = line === "activate" ? till.activate() : till.propose(line, 5);
  console.log(`${line}:`, await call.catch(({ message }) => message));
}
