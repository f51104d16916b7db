/**
 * Tells deployments apart that were given one archive by mistake. A *label* is a list of short hashes, separated by spaces: that of the
 * secret and the token, and, without a secret, `ca:HASH` for each trusted CA and `at:HASH` for each name of the peers. A deployment that
 * has a secret but admits nodes without one has the label of those nodes, so that they accept it, and `or:HASH` for the secret.
 */

import { createHmac } from "node:crypto";
import { readClusterSecrets } from "@quorate/transport/secrets";

/** What a node needs in order to join its peers. */
export type Deployment = {
  /** Empty if there is none. Of several, the first makes the label, and the label of each is accepted. */
  readonly secret: string | readonly string[];
  /** Whether nodes without the secret can join too. */
  readonly insecure?: boolean;
  readonly token: string;
  /** One text for each CA that the node trusts now. */
  readonly authorities: () => readonly string[];
  /** The names to join, or the addresses of a static member. */
  readonly peers: readonly string[];
};

export function labelOf(deployment: Deployment): string {
  const [secret = ""] = readClusterSecrets(deployment.secret);
  const label = labelFor(deployment, secret);
  return secret !== "" && deployment.insecure === true ? `${labelFor(deployment, "")} or:${label}` : label;
}

function labelFor({ token, authorities, peers }: Deployment, secret: string): string {
  // 32 bits tell deployments apart, and are too few to confirm a guess of the secret.
  const hash = (text: string): string => createHmac("sha256", secret).update(text).digest("hex").slice(0, 8);
  const traits =
    secret === ""
      ? [...authorities().map((one) => `ca:${hash(one)}`), ...peers.map((one) => `at:${hash(one)}`)]
      : [];
  return [hash(`deployment ${token}`), ...traits].join(" ");
}

/** With mutual TLS, one common CA or name is enough, so that a deployment can replace its CA, or move. */
export function hasLabel(deployment: Deployment, label: string): boolean {
  const [hash, ...traits] = label.split(" ");
  const secrets = [...readClusterSecrets(deployment.secret), ...(deployment.insecure === true ? [""] : [])];
  return secrets.some((secret) => {
    const [ownHash, ...own] = labelFor(deployment, secret).split(" ");
    if (traits.includes(`or:${ownHash}`)) return true;
    const usesTls = [...own, ...traits].some((trait) => trait.startsWith("ca:"));
    return hash === ownHash && (!usesTls || own.some((trait) => traits.includes(trait)));
  });
}
