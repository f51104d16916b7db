/** What the shop takes from its environment: the cluster's addresses, and a mail provider. */

const { PEERS: peers, SECRET: secret, DATA_DIR: dataDir, PEER_PORT = 2380, MAIL_URL } = process.env;

export const host = process.env["HOST"] ?? "127.0.0.1";

/** Without `PEERS`, the shop is a cluster of one. */
export const joinOptions =
  peers === undefined ? {} : { peers, expect: 3, secret, dataDir, host, port: Number(PEER_PORT) };

/** Stands in for the provider's client library. Without `MAIL_URL`, it prints the mail. */
export async function sendMail(to: string, text: string, key: string, signal: AbortSignal): Promise<void> {
  if (MAIL_URL === undefined) return console.log(`mail to ${to}: ${text}`);
  const headers = { "content-type": "application/json", "idempotency-key": key };
  const response = await fetch(MAIL_URL, {
    method: "POST",
    headers,
    body: JSON.stringify({ to, text }),
    signal,
  });
  if (!response.ok) throw new Error(`the mail provider returned ${response.status}`);
}
