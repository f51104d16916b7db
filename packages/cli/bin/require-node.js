// Exits with a message on a Node that is too old. It uses only features of every Node that has ES modules.

// The same as `engines` in package.json.
const majorMin = 26;

if (Number.parseInt(process.versions.node, 10) < majorMin) {
  process.stderr.write(`quorate needs Node ${majorMin} or newer; this is v${process.versions.node}.\n`);
  process.exit(1);
}
