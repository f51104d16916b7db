import {
  AuthDisableRequest,
  AuthEnableRequest,
  AuthRoleAddRequest,
  AuthStatusRequest,
  AuthStatusResponse,
  AuthUserGrantRoleRequest,
  authService,
  type MessageType,
  type ResponseHeader,
} from "@quorate/etcd-api";
import type { Command } from "commander";
import { defineCommand, defineGroup } from "../command-definition.ts";
import { badArguments } from "../command-failure.ts";
import type { CommandIo } from "../command-io.ts";
import type { Connection } from "../connection.ts";
import { printHeaderFields } from "../output/header-output.ts";
import type { Output } from "../output/output.ts";

/**
 * `auth enable|disable|status`.
 */

const service = authService.methods;
const rootName = "root";

/** Adds the commands. */
export function addAuthCommands(program: Command, io: CommandIo): void {
  const group = defineGroup(program, io, "auth", "enable or disable authentication");
  addEnable(group, io);
  addDisable(group, io);
  addStatus(group, io);
}

const enableDetails = `Every client must then authenticate as a user, and is limited to the permissions of that user's roles. The
user root must exist, and is granted the role root if necessary.

If the member has a root password, pass --user root with that password. The command then also creates the user root, or resets its
password to that one. This works on a member whose client ports reject anonymous callers.`;

function addEnable(group: Command, io: CommandIo): void {
  defineCommand(group, io, {
    name: "enable",
    usage: "",
    summary: "enable authentication",
    details: enableDetails,
    examples: [
      "quorate user add root",
      "quorate auth enable",
      "quorate auth enable --user root < root-password",
    ],
    flags: {},
    async run({ args }, { output, connect }) {
      rejectArguments(args, "enable");
      const connection = await connect();
      await connection.call(service.authEnable, AuthEnableRequest.create()).catch(async (error: unknown) => {
        if (!isRootWithoutRole(error)) throw error;
        await giveRoot(connection);
        await connection.call(service.authEnable, AuthEnableRequest.create());
      });
      output.line("Authentication Enabled");
    },
  });
}

/** Creates the role root if necessary, and grants it to the user root. */
async function giveRoot(connection: Connection): Promise<void> {
  await connection
    .call(service.roleAdd, AuthRoleAddRequest.create({ name: rootName }))
    .catch((error: unknown) => {
      if (!(error instanceof Error) || !error.message.includes("role name already exists")) throw error;
    });
  const grant = AuthUserGrantRoleRequest.create({ user: rootName, role: rootName });
  await connection.call(service.userGrantRole, grant);
}

function isRootWithoutRole(error: unknown): boolean {
  return error instanceof Error && error.message.includes("root user does not have root role");
}

function addDisable(group: Command, io: CommandIo): void {
  defineCommand(group, io, {
    name: "disable",
    usage: "",
    summary: "disable authentication",
    details:
      "Every client then has full access. Users and roles are kept. The command is rejected if a member would then close its client ports; restart that member with --anonymous-clients first.",
    examples: ["quorate auth disable --user root"],
    flags: {},
    async run({ args }, { output, connect }) {
      rejectArguments(args, "disable");
      await (await connect()).call(service.authDisable, AuthDisableRequest.create());
      output.line("Authentication Disabled");
    },
  });
}

function addStatus(group: Command, io: CommandIo): void {
  defineCommand(group, io, {
    name: "status",
    usage: "",
    summary: "show whether authentication is enabled",
    examples: ["quorate auth status"],
    flags: {},
    async run({ args }, { output, connect }) {
      rejectArguments(args, "status");
      const response = await (await connect()).call(service.authStatus, AuthStatusRequest.create());
      output.showMessage(AuthStatusResponse, response, {
        simple() {
          output.line(`Authentication Status: ${response.enabled}`);
          output.line(`AuthRevision: ${response.authRevision}`);
        },
        fields() {
          printHeaderFields(output, response.header);
          output.field("Enabled", response.enabled);
          output.field("AuthRevision", response.authRevision);
        },
      });
    },
  });
}

function rejectArguments(args: readonly string[], command: string): void {
  if (args.length > 0)
    throw badArguments(`auth ${command} command does not accept any arguments; leave out "${args[0]}"`);
}

/** Responses to changes of users and roles have only a header. */

/** Prints such a response, as a sentence or as the message itself. */
export function showChange<T extends { readonly header: ResponseHeader | null }>(
  output: Output,
  type: MessageType<T>,
  response: T,
  sentence: string,
): void {
  output.showMessage(type, response, {
    simple: () => output.line(sentence),
    fields: () => printHeaderFields(output, response.header),
  });
}
