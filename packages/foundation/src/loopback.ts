/**
 * The test for loopback. Safety defaults depend on it, so whatever a name server could resolve to another machine does not count.
 */

/** Made at the first use, because an unsupported Node must get as far as the check of its version. */
let loopback: ReturnType<typeof makeBlockList> | null = null;

function makeBlockList() {
  const list = new (process.getBuiltinModule("node:net").BlockList)();
  list.addSubnet("127.0.0.0", 8);
  list.addAddress("::1", "ipv6");
  return list;
}

/** Whether a host is `localhost`, `::1` or in 127.0.0.0/8, IPv4-mapped or not. An IPv6 address may have brackets. Needs Node. */
export function isLoopback(host: string): boolean {
  const { isIPv4, isIPv6 } = process.getBuiltinModule("node:net");
  loopback ??= makeBlockList();
  if (isIPv4(host)) return loopback.check(host);
  const bare = host.replace(/^\[(.*)\]$/, "$1");
  return isIPv6(bare) ? loopback.check(bare, "ipv6") : host.toLowerCase() === "localhost";
}

/** {@link isLoopback} for `host` or `host:port`. */
export function isLoopbackAddress(address: string): boolean {
  return isLoopback(address.replace(/^(\[.*\]|[^:]*):\d{1,5}$/, "$1"));
}
