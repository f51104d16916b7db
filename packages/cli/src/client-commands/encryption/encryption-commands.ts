/**
 * `encryption new-key|status`: creates encryption keys, and shows the progress of a key rotation.
 */

import { randomBytes } from "node:crypto";
import { EncryptionStatusRequest, type EncryptionStatusResponse, encryptionService } from "@quorate/etcd-api";
import type { Command } from "commander";
import { defineCommand, defineGroup, rejectExtraArguments } from "../command-definition.ts";
import { badArguments, CommandFailure, clientExitCode, messageOf } from "../command-failure.ts";
import type { CommandIo } from "../command-io.ts";
import { text, toggle } from "../flags.ts";
import { queryEach, selectEndpoints } from "../members/endpoint-selection.ts";
import type { GoJson } from "../output/go-json.ts";
import { quote } from "../output/go-text.ts";
import { prependKey } from "./key-file-update.ts";

/** Adds the commands. */
export function addEncryptionCommands(program: Command, io: CommandIo): void {
  const group = defineGroup(program, io, "encryption", "create encryption keys and show their status");
  addNewKey(group, io);
  addStatus(group, io);
}

function addNewKey(group: Command, io: CommandIo): void {
  defineCommand(group, io, {
    name: "new-key",
    usage: "[name]",
    summary: "generate a key for --encryption-keys-file",
    details: `The default name is today's date. With --file, the key is added at the top of that file, which is created if
it is missing. Copy the file to all members: they reload it automatically, and encrypt with the new key once every
member has it.`,
    examples: [
      "quorate encryption new-key --file /etc/quorate/keys",
      "quorate encryption new-key 2027-spring",
    ],
    flags: { file: text("file", "add the key at the top of this key file") },
    async run({ args, flags: { file } }, { output }) {
      const [name = new Date().toISOString().slice(0, 10), ...surplus] = args;
      if (surplus.length > 0 || !/^[\w.-]{1,64}$/.test(name))
        throw badArguments(
          "new-key takes one name of 1 to 64 letters, digits, dots, hyphens and underscores, or none",
        );
      const line = `${name} ${randomBytes(32).toString("base64")}`;
      if (file === "" || file === "-") {
        output.raw(Buffer.from(`${line}\n`));
        return;
      }
      await prependKey(file, name, line);
      output.line(`${name} is the first key in ${file}`);
    },
  });
}

function addStatus(group: Command, io: CommandIo): void {
  defineCommand(group, io, {
    name: "status",
    usage: "",
    summary: "show what each member encrypts and which keys it needs",
    details: `An old key is "not needed any more" once every member has confirmed that no stored value uses it, and no
moment of the archive does. You can then remove it from the key files, but older snapshots and exports still need it.

Exit codes: 1 an endpoint does not respond, 7 a member reports a problem.`,
    examples: ["quorate encryption status --cluster"],
    flags: { cluster: toggle("use all members, at their advertised client URLs") },
    async run({ args, flags }, context) {
      rejectExtraArguments(args, 0, "encryption status takes no arguments; name endpoints with --endpoints");
      const endpoints = await selectEndpoints(context, flags.cluster);
      const results = await queryEach(context, endpoints, (connection) =>
        connection.call(encryptionService.methods.status, EncryptionStatusRequest.create()),
      );
      const { output } = context;
      const responses = results.filter(({ value }) => value !== null) as readonly EndpointResponse[];
      for (const { endpoint, error } of results)
        if (error !== null) context.io.stderr.write(`${endpoint}: ${messageOf(error)}\n`);
      output.show({
        simple() {
          for (const answer of responses) for (const line of linesOf(answer)) output.line(line);
        },
        fields() {
          for (const answer of responses) for (const line of linesOf(answer)) output.line(line);
        },
        json: () => responses.map(responseJson),
        table: () => ({ headings, rows: responses.map(rowOf) }),
      });
      if (responses.length < results.length) throw new CommandFailure(clientExitCode.failure, "");
      if (responses.some(({ value }) => value.obstacle !== ""))
        throw new CommandFailure(clientExitCode.imperfect, "");
    },
  });
}

type EndpointResponse = { readonly endpoint: string; readonly value: EncryptionStatusResponse };

const headings = ["endpoint", "prefixes", "key", "values", "still needed", "not needed any more"];

function rowOf({ endpoint, value }: EndpointResponse): string[] {
  const { prefixes, keys, complete } = value;
  const last = keys.at(-1);
  const isOld = ({ id }: { readonly id: string }): boolean => id !== last?.id;
  const names = (isNeeded: boolean): string =>
    keys
      .filter((key) => isOld(key) && key.needed === isNeeded)
      .map(({ id, archived }) => (archived ? `${id} (by the archive)` : id))
      .join(" ");
  const all = complete ? "all" : "not yet all";
  return [endpoint, prefixes.map(quote).join(" "), last?.id ?? "", all, names(true), names(false)];
}

function linesOf(answer: EndpointResponse): readonly string[] {
  const [endpoint = "", prefixes = "", key = "", values = "", needed = "", free = ""] = rowOf(answer);
  const { obstacle, resealed } = answer.value;
  const told = obstacle === "" ? [] : [`${endpoint}: ${obstacle}`];
  if (key === "") return [...told, `${endpoint}: no values are encrypted`];
  const progress = answer.value.complete ? "" : ` (${resealed} re-encrypted so far by this member)`;
  return [
    `${endpoint}: keys that begin with ${prefixes}: ${values} encrypted by ${key}${progress}`,
    ...(needed === "" ? [] : [`${endpoint}: still needed: ${needed}`]),
    ...(free === "" ? [] : [`${endpoint}: not needed any more: ${free}`]),
    ...told,
  ];
}

function responseJson({ endpoint, value }: EndpointResponse): GoJson {
  const { prefixes, keys, complete, resealed, obstacle } = value;
  const texts = prefixes.map((prefix) => Buffer.from(prefix).toString("base64"));
  const plainKeys = keys.map(({ id, needed, here, archived }) => ({
    id,
    needed,
    here,
    ...(archived && { archived }),
  }));
  return { endpoint, prefixes: texts, keys: plainKeys, complete, resealed, obstacle };
}
