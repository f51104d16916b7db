/**
 * Detects which kind of server the endpoints run, and checks that it supports the mode that the program relies on.
 */

import { ClientError } from "@quorate/client";
import { ListNamespacesRequest, registryService } from "@quorate/etcd-api";
import type { Context, NamespaceMode } from "../settings.ts";
import type { Backend } from "./backend.ts";
import { KeyBackend } from "./key-backend.ts";
import { RegistryBackend } from "./registry-backend.ts";

/** The time after which the reason why no member responds is reported, and the attempt is repeated. */
const answerMs = 2_000;
const words: Readonly<Record<NamespaceMode, string>> = { ap: "always available", cp: "consistent" };

/** Throws ClientError: `failed-precondition` if the namespace does not have the requested mode. */
export async function openBackend(context: Context): Promise<Backend> {
  const { client, namespace, mode } = context;
  const present = await modeOf(context);
  if (present === null) {
    if (mode === "cp") return new KeyBackend(context);
    const text = `${client.endpoint} is an etcd without Quorate's registry, where nothing is registered without a quorum: the namespace ${namespace} cannot be always available there`;
    const remedy = `set mode: "cp" to use a consistent namespace, or use Quorate endpoints`;
    throw new ClientError("failed-precondition", text, { remedy });
  }
  if (mode !== null && mode !== present) {
    const text = `the namespace ${namespace} is ${words[present]}, not ${words[mode]}`;
    const remedy = `choose another, or change it while it is empty: quorate registry namespace ${namespace} --mode ${mode}`;
    throw new ClientError("failed-precondition", text, { remedy });
  }
  return new RegistryBackend(context, present);
}

/** Returns null if the server has no registry. */
async function modeOf({ client, namespace }: Context): Promise<NamespaceMode | null> {
  try {
    const { namespaces } = await client.rpc(
      registryService.methods.listNamespaces,
      ListNamespacesRequest.create(),
      { timeoutMs: answerMs },
    );
    return namespaces.some(({ name, mode }) => name === namespace && mode === "cp") ? "cp" : "ap";
  } catch (error) {
    if (error instanceof ClientError && error.code === "unimplemented") return null;
    throw error;
  }
}
