/**
 * Kubernetes' API server as a process on loopback, for the drill and the benchmark.
 */

import assert from "node:assert/strict";
import { generateKeyPairSync, randomUUID } from "node:crypto";
import { writeFileSync } from "node:fs";
import type { IncomingMessage } from "node:http";
import { Agent, request } from "node:https";
import { join } from "node:path";
import { text } from "node:stream/consumers";
import { freePort, Subprocess, scratch, until } from "@quorate/testkit";
import { TestAuthority } from "@quorate/testkit/fixtures/test-certificates";
import { type FoundProgram, findProgram } from "../conda-program.ts";

export type ApiResponse = { readonly status: number; readonly body: string };

type ApiObject = { readonly apiVersion: string; readonly kind: string; readonly [field: string]: unknown };
type ApiResource = { readonly name: string; readonly kind: string; readonly namespaced: boolean };

/** Takes `$KUBE_APISERVER` or the PATH's `kube-apiserver`, or else installs conda-forge's into the cache folder. */
export function findApiServer(): FoundProgram {
  return findProgram({
    command: "kube-apiserver",
    variable: "KUBE_APISERVER",
    condaPackage: "kubernetes-server",
    folder: "kubernetes",
  });
}

/** An API server with one administrator. It keeps its port and credentials across restarts. */
export class ApiServer {
  /** The path of the administrator's configuration file, for Kubernetes' other programs. */
  readonly kubeconfig: string;
  private readonly command: readonly string[];
  private readonly port: number;
  private readonly token = randomUUID();
  private readonly agent: Agent;
  private process: Subprocess | null = null;

  private constructor(program: string, endpoints: readonly string[], port: number) {
    const directory = scratch();
    const write = (name: string, contents: string): string => {
      writeFileSync(join(directory, name), contents);
      return join(directory, name);
    };
    const authority = new TestAuthority("Kubernetes test CA");
    const { cert, key } = authority.issue({ commonName: "kube-apiserver", addresses: ["127.0.0.1"] });
    const { privateKey } = generateKeyPairSync("ec", { namedCurve: "P-256" });
    const accountKey = write("accounts.key", privateKey.export({ type: "sec1", format: "pem" }));
    const flags = {
      "etcd-servers": endpoints.join(),
      "bind-address": "127.0.0.1",
      "advertise-address": "127.0.0.1",
      "secure-port": port,
      // The default reconciler rejects a loopback address.
      "endpoint-reconciler-type": "none",
      "service-cluster-ip-range": "127.77.0.0/24",
      "tls-cert-file": write("server.crt", cert),
      "tls-private-key-file": write("server.key", key),
      // This group is exempt from the API server's rate limits.
      "token-auth-file": write("tokens.csv", `${this.token},admin,admin,system:masters\n`),
      "anonymous-auth": false,
      "service-account-issuer": "https://127.0.0.1",
      "service-account-key-file": accountKey,
      "service-account-signing-key-file": accountKey,
      "request-timeout": "5m",
    };
    this.command = [program, ...Object.entries(flags).map(([name, value]) => `--${name}=${value}`)];
    const cluster = {
      server: `https://127.0.0.1:${port}`,
      "certificate-authority": write("ca.crt", authority.cert),
    };
    const config = {
      clusters: [{ name: "test", cluster }],
      users: [{ name: "admin", user: { token: this.token } }],
      contexts: [{ name: "test", context: { cluster: "test", user: "admin" } }],
      "current-context": "test",
    };
    this.kubeconfig = write("kubeconfig", JSON.stringify(config));
    this.port = port;
    this.agent = new Agent({ keepAlive: true, ca: authority.cert });
  }

  /** Prepares an API server that stores its objects at `endpoints`, without starting it. */
  static async create(program: string, endpoints: readonly string[]): Promise<ApiServer> {
    return new ApiServer(program, endpoints, await freePort());
  }

  /** Starts or restarts the process with further flags, and waits until it is ready. @throws Error if it exits first */
  async start(...flags: readonly string[]): Promise<void> {
    await this.stop();
    const child = new Subprocess([...this.command, ...flags]);
    this.process = child;
    const lastOutput = (): string => child.lines.slice(-20).join("\n");
    await until(
      async () => {
        if (child.pid === null) throw new Error(`kube-apiserver exited:\n${lastOutput()}`);
        return (await this.call("GET", "/readyz").catch(() => null))?.status === 200;
      },
      () => `kube-apiserver to be ready:\n${lastOutput()}`,
    );
  }

  /** Sends a request, and returns the response as a stream. The body of a PATCH is a JSON merge patch. */
  open(method: string, path: string, body?: object, signal?: AbortSignal): Promise<IncomingMessage> {
    const { agent, port } = this;
    const headers = {
      authorization: `Bearer ${this.token}`,
      "content-type": method === "PATCH" ? "application/merge-patch+json" : "application/json",
    };
    return new Promise((resolve, reject) => {
      request({ host: "127.0.0.1", port, agent, method, path, headers, signal }, resolve)
        .on("error", reject)
        .end(body === undefined ? undefined : JSON.stringify(body));
    });
  }

  /** Sends a request, and reads the whole response. */
  async call(method: string, path: string, body?: object): Promise<ApiResponse> {
    const response = await this.open(method, path, body);
    return { status: response.statusCode ?? 0, body: await text(response) };
  }

  /**
   * Creates an object with strict field validation, and returns the path of its collection.
   * @throws AssertionError if the API server rejects the object, or warns about it
   */
  async create(object: ApiObject, { namespace = "default", isDryRun = false } = {}): Promise<string> {
    const { apiVersion, kind } = object;
    const group = apiVersion === "v1" ? "/api/v1" : `/apis/${apiVersion}`;
    const discovery = await this.call("GET", group);
    assert.equal(discovery.status, 200, `the API server has no ${apiVersion}`);
    const { resources } = JSON.parse(discovery.body) as { resources: ApiResource[] };
    const resource = resources.find((one) => one.kind === kind && !one.name.includes("/"));
    assert.ok(resource, `${apiVersion} has no ${kind}`);
    const path = `${group}${resource.namespaced ? `/namespaces/${namespace}` : ""}/${resource.name}`;
    const query = `fieldValidation=Strict${isDryRun ? "&dryRun=All" : ""}`;
    const response = await this.open("POST", `${path}?${query}`, object);
    assert.equal(response.statusCode, 201, await text(response));
    assert.equal(response.headers.warning, undefined);
    return path;
  }

  /** Applies a JSON merge patch. @throws AssertionError if the API server rejects it */
  async patch(path: string, patch: object): Promise<void> {
    const { status, body } = await this.call("PATCH", path, patch);
    assert.equal(status, 200, body);
  }

  /** Kills the process. */
  async stop(): Promise<void> {
    await this.process?.stop();
    this.agent.destroy();
  }

  [Symbol.asyncDispose](): Promise<void> {
    return this.stop();
  }
}
