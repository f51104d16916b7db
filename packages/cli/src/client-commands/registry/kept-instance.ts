/**
 * An instance that stays registered as long as this process wants: it reports, comes back when it was lost, and leaves in order.
 */

import { connect } from "node:net";
import { setTimeout as wait } from "node:timers/promises";
import { type Registration, RegistryCheck, ReportRequest, registryService } from "@quorate/etcd-api";
import { CommandFailure, clientExitCode, messageOf } from "../command-failure.ts";
import type { CommandIo } from "../command-io.ts";
import { plain, type ShownInstance, shownInstances } from "./instance-output.ts";
import { explained, type RegistryCalls } from "./registry-calls.ts";

/** Without a check for reports, an instance gets this one. */
const ttlMsDefault = 15_000;
/** Whoever is silent gets no calls, and is forgotten after so long. */
const removeAfterMs = 600_000;
const retryMs = 1000;
const startLookMs = 250;
/** News of a registration may take so many reports to reach the member that hears them. */
const strangersMax = 3;

/** The registration of `quorate registry register --keep`. */
export class KeptInstance {
  private readonly io: CommandIo;
  private readonly registry: RegistryCalls;
  private readonly registration: Registration;
  private readonly role: string;
  private readonly ttlMs: number;
  /** Of its present life. */
  fence = 0;

  constructor(io: CommandIo, registry: RegistryCalls, registration: Registration, role: string) {
    this.io = io;
    this.registry = registry;
    this.role = role;
    const reports = registration.checks.find(({ kind }) => kind === "ttl");
    this.ttlMs = reports?.ttlMs ?? ttlMsDefault;
    const common = { id: "ttl", kind: "ttl", removes: true, criticalMs: removeAfterMs };
    const added = reports === undefined ? [RegistryCheck.create({ ...common, ttlMs: ttlMsDefault })] : [];
    this.registration = { ...registration, checks: [...registration.checks, ...added] };
  }

  /** Begins a life of it. Throws CommandFailure, ClientError. */
  async register(): Promise<ShownInstance> {
    const isAgain = this.fence > 0;
    const health = await this.look();
    const checks = this.registration.checks.map((check) =>
      check.kind === "ttl" ? { ...check, ...health } : check,
    );
    const { instance } = await this.registry.register({
      registration: { ...this.registration, checks },
      role: this.role,
      newLife: true,
      automatic: isAgain,
      formerFence: this.fence,
    });
    const [shown] = shownInstances(instance === null ? [] : [instance]);
    if (shown === undefined) throw new Error("a registration was answered without an instance");
    this.fence = shown.fence;
    return shown;
  }

  /** Reports until it is told to stop. Throws CommandFailure if it had a role and was lost: somebody else may have it. */
  async report(signal: AbortSignal): Promise<void> {
    let told = "";
    while (!signal.aborted) {
      try {
        await this.reportOnce(signal);
        told = "";
      } catch (cause) {
        if (signal.aborted) return;
        if (cause instanceof CommandFailure) throw cause;
        const text = messageOf(explained(cause));
        if (text !== told) this.io.stderr.write(`${text}; trying again\n`);
        told = text;
      }
      await wait(retryMs, undefined, { signal }).catch(() => undefined);
    }
  }

  /** Reports to one member, as long as it answers. */
  private async reportOnce(signal: AbortSignal): Promise<void> {
    const { namespace, connection } = this.registry;
    const { id } = this.registration;
    const options = { signal, requiresLeader: false };
    const { stream } = await connection.client.rpcDuplex(registryService.methods.report, options);
    /** Of reports that are not answered, oldest first. */
    const fences: number[] = [];
    let timer: NodeJS.Timeout | undefined;
    let isOver = false;
    const beat = async (): Promise<void> => {
      const { status, output } = await this.look();
      if (isOver) return;
      fences.push(this.fence);
      stream.send(ReportRequest.create({ namespace, id, fence: this.fence, status, output }));
      // A process that starts gets calls as soon as it takes them.
      const waitMs = status === "passing" ? this.ttlMs / 3 : Math.min(this.ttlMs / 3, startLookMs);
      timer = setTimeout(() => void beat(), waitMs);
    };
    // Without an end the member would take the process for dead.
    signal.addEventListener("abort", () => stream.end(), { once: true });
    let strangers = 0;
    try {
      await beat();
      for await (const { verdict } of stream) {
        // What is said of a former life is known.
        if (fences.shift() !== this.fence) continue;
        strangers = verdict === "unknown-instance" ? strangers + 1 : 0;
        if (verdict !== "gone" && strangers < strangersMax) continue;
        if (this.role !== "") {
          const text = `${plain(id)} was lost, and somebody else may be ${plain(this.role)} now`;
          throw new CommandFailure(clientExitCode.failure, text);
        }
        await this.register();
        this.io.stderr.write(`${plain(id)} was gone, and is registered again\n`);
        strangers = 0;
      }
    } finally {
      isOver = true;
      clearTimeout(timer);
      stream.end();
    }
  }

  /** Removes this life of it. */
  async deregister(): Promise<void> {
    await this.registry.deregister(this.registration.id, this.fence, false);
  }

  /** What there is to report: whether its port, if it has one, takes connections. */
  private async look(): Promise<{ readonly status: string; readonly output: string }> {
    const { address, port } = this.registration;
    if (port === 0) return { status: "passing", output: "" };
    const socket = connect({ host: address, port, timeout: this.ttlMs / 6 });
    try {
      await new Promise((resolve, reject) => {
        socket.once("connect", resolve).once("error", reject);
        socket.once("timeout", () => reject(new Error("its port does not answer")));
      });
      return { status: "passing", output: "" };
    } catch (cause) {
      return { status: "critical", output: messageOf(cause) };
    } finally {
      socket.destroy();
    }
  }
}
