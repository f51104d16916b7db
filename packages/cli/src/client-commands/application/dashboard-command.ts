/**
 * `dashboard`: serves the dashboard of a replica of `join()` on loopback, for as long as the command runs.
 */

import { once } from "node:events";
import type { AddressInfo } from "node:net";
import type { Command } from "commander";
import { defineCommand, rejectExtraArguments } from "../command-definition.ts";
import { badArguments, CommandFailure, clientExitCode, messageOf } from "../command-failure.ts";
import { type CommandIo, interruptSignal, untilOver } from "../command-io.ts";
import { integer } from "../flags.ts";

/** Adds the command. */
export function addDashboardCommand(program: Command, io: CommandIo): void {
  defineCommand(program, io, {
    name: "dashboard",
    usage: "",
    summary: "serve the dashboard of a running join() application on loopback",
    details: `Runs until it is interrupted. The printed address contains a new token, without which the port gives no
access to the cluster. If the replica stops, the command moves to another local one of the same cluster. For a
server, which has a client port, the command only prints the dashboard's URL.`,
    examples: ["quorate dashboard", "quorate dashboard --port 9000"],
    flags: { port: integer("port", 2390, "the port on 127.0.0.1; 0 chooses a free one") },
    isForApplications: true,
    async run({ args, flags: { port } }, context) {
      rejectExtraArguments(args, 0, "dashboard takes no arguments");
      if (port < 0 || port > 65_535) throw badArguments(`--port ${port}: give a number from 0 to 65535`);
      const [endpoint = ""] = await context.endpoints();
      await context.fetch(endpoint, "/dashboard").catch((cause: unknown) => {
        const text = `found no dashboard (${messageOf(cause)}); run the command where a replica of join() runs, or give --endpoints`;
        throw new CommandFailure(clientExitCode.badConnection, text, { cause });
      });
      const route = context.routeOf(endpoint);
      if (route === null) {
        const { urlOf } = await import("../connection.ts");
        return context.output.line(new URL("/dashboard", urlOf(endpoint, context.settings.usesTls)).href);
      }
      const { createDashboardRelay } = await import("./dashboard-relay.ts");
      const { DashboardReplica } = await import("./dashboard-replica.ts");
      let reported = "";
      const report = (line: string): void => {
        if (line !== reported) io.stderr.write(`${line}\n`);
        reported = line;
      };
      const replica = new DashboardReplica(route, context.settings.commandTimeoutMs, report);
      const { server, path } = createDashboardRelay(
        () => replica.open(),
        (message) => report(`Warning: ${message}`),
      );
      await once(server.listen(port, "127.0.0.1"), "listening").catch((cause: unknown) => {
        throw new CommandFailure(clientExitCode.failure, `${messageOf(cause)}; choose another --port`, {
          cause,
        });
      });
      const origin = `http://127.0.0.1:${(server.address() as AddressInfo).port}`;
      const interrupt = interruptSignal(io);
      context.output.line(origin + path);
      io.stderr.write(
        "Keep this address private: its token gives access to the cluster. Stop with Ctrl-C.\n",
      );
      await untilOver(interrupt.signal);
      interrupt.dispose();
      server.close().closeAllConnections();
    },
  });
}
