import { build } from "vite";

await build({ logLevel: "error", build: { ssr: "jobs.js", rollupOptions: { output: { entryFileNames: "jobs.mjs" } } } });

// A framework may put one module into several bundles.
for (const copy of [1, 2])
  await import(`./dist/jobs.mjs?${copy}`).catch(({ message }) => console.log("rejected:", message));
