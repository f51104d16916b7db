/**
 * Loads the certificate, key, CAs and revocation lists of one TLS endpoint from files, and reloads them without a
 * restart.
 *
 * Callers await `look` before each handshake. It costs one `stat` per file; if any file has changed, all are read and
 * validated, and they are used only if they are consistent. Open connections are not affected.
 */

import { createHash, createPrivateKey, type KeyObject, X509Certificate } from "node:crypto";
import { stat } from "node:fs/promises";
import { errorMessage } from "@quorate/foundation";
import { readBounded } from "@quorate/foundation/bounded-read";
import { InputLimitError, inputBytesMax } from "@quorate/foundation/input-limits";
import { subjectOf } from "./certificate-rejection.ts";
import { blocksOf, isDer } from "./der.ts";
import { type RevocationList, readRevocationLists } from "./revocation-list.ts";
import { keepSelfSigned, type SelfSigned } from "./self-signed.ts";

/** Where they are, in PEM or DER. */
export type CredentialPaths = {
  /** Intermediate CAs may follow the certificate. */
  readonly certFile: string;
  readonly keyFile: string;
  /** The certificate to generate if the certificate and key files are missing. Default: none. */
  readonly selfSigned?: SelfSigned | null;
  /** Shown instead when this side dials; null or absent: the same. */
  readonly clientCertFile?: string | null;
  readonly clientKeyFile?: string | null;
  /** Null disables verification of the peer's certificate. */
  readonly caFile: string | null;
  readonly crlFile?: string | null;
};

/** A certificate and its key, in PEM. */
export type CertificateAndKey = { readonly cert: Buffer; readonly key: Buffer };

/** The contents of the credential files. */
export type Credentials = CertificateAndKey & {
  readonly certificate: X509Certificate;
  /** The certificate for outgoing connections. */
  readonly client: CertificateAndKey;
  /** In PEM. */
  readonly ca: Buffer | null;
  readonly revocations: readonly RevocationList[];
  /** The certificates' expiry times. */
  readonly ends: readonly CertificateEnd[];
};

/**
 * When the certificate in a file expires, in milliseconds since 1970. For a file with several CAs, the earliest expiry.
 */
export type CertificateEnd = { readonly file: string; readonly notAfterMs: number };

/** The callbacks of the files' consumer. */
export type CredentialUser = {
  /** Switches to new credentials. If it throws, the previous ones stay in use. */
  adopt(credentials: Credentials): void;
  /** New ones are in use. */
  reloaded(subject: string, validTo: string): void;
  /** The files have changed and cannot be used. */
  failed(what: string): void;
  /** The files are in use, but need an operator's attention. */
  warned(what: string): void;
  /** Milliseconds since 1970. */
  wallNow(): number;
};

/** Loads and watches one set of credential files. */
export class CredentialFiles {
  private readonly paths: CredentialPaths;
  private readonly user: CredentialUser;
  /** Identifies the files at the last read, even if they were invalid. */
  private stamp = "";
  private digest = "";
  /** The digest of the files at the last read, if they were invalid. */
  private failed: string | null = null;
  /** Serializes polls and reloads. */
  private running: Promise<void> = Promise.resolve();
  private isRunning = false;
  /** A poll that has not started yet; all callers share it until then. */
  private next: Promise<void> | null = null;
  private isClosed = false;
  /** When the first of the revocation lists in use is due for replacement; null if never, or if already reported. */
  private replaceMs: number | null = null;

  private constructor(paths: CredentialPaths, user: CredentialUser) {
    this.paths = paths;
    this.user = user;
  }

  /** Reads the files and calls `adopt`. @throws Error that names the file, the problem and the remedy */
  static async load(paths: CredentialPaths, user: CredentialUser): Promise<CredentialFiles> {
    const { certFile, keyFile, selfSigned = null } = paths;
    if (selfSigned !== null) await keepSelfSigned(certFile, keyFile, selfSigned, user.wallNow());
    const files = new CredentialFiles(paths, user);
    await files.readAll().catch((cause: unknown) => {
      throw Object.assign(new Error(errorMessage(cause), { cause }), { code: "certificate" });
    });
    return files;
  }

  /** Reloads the files if they have changed, and resolves when that is done. Never rejects. */
  look(): Promise<void> {
    this.next ??= this.run(() => {
      this.next = null;
      return this.lookNow();
    });
    return this.next;
  }

  /**
   * Reloads the files, changed or not. True: they are now in use. False: the old ones stay in use, and the reason was
   * reported.
   */
  reload(): Promise<boolean> {
    // A problem that a running poll finds need not be reported twice.
    const isShared = this.isRunning;
    return this.run(() => this.replace(isShared));
  }

  /** Stops all reloading and reporting. */
  close(): void {
    this.isClosed = true;
  }

  private async run<Result>(task: () => Promise<Result>): Promise<Result> {
    const before = this.running;
    const { promise, resolve } = Promise.withResolvers<void>();
    this.running = promise;
    await before;
    this.isRunning = true;
    try {
      return await task();
    } finally {
      this.isRunning = false;
      resolve();
    }
  }

  private async replace(isShared: boolean): Promise<boolean> {
    const failed = this.failed;
    try {
      const used = await this.readAll();
      if (used !== null) this.user.reloaded(subjectOf(used), used.validTo);
      return used !== null;
    } catch (error) {
      this.failed = this.digest;
      if (!this.isClosed && !(isShared && failed === this.digest))
        this.user.failed(`${errorMessage(error)}; the old files stay in use`);
      return false;
    }
  }

  /** Returns null if this object was closed meanwhile. */
  private async readAll(): Promise<X509Certificate | null> {
    // Taken before the contents, so that the next poll detects a change during the read. Kept even if the files turn
    // out to be invalid: a half-finished replacement is reported once, and its second half changes the stamp again.
    this.stamp = await stampOf(this.paths).catch(() => this.stamp);
    this.digest = await digestOf(this.paths);
    const credentials = await read(this.paths);
    if (this.isClosed) return null;
    this.user.adopt(credentials);
    this.failed = null;
    const times = credentials.revocations.flatMap(({ nextUpdateMs }) => nextUpdateMs ?? []);
    this.replaceMs = times.length === 0 ? null : Math.min(...times);
    this.checkAge();
    return credentials.certificate;
  }

  private checkAge(): void {
    if (this.replaceMs === null || this.replaceMs > this.user.wallNow()) return;
    const since = new Date(this.replaceMs).toISOString();
    this.replaceMs = null;
    this.user.warned(
      `${this.paths.crlFile} has been out of date since ${since}: certificates revoked after that are accepted; install a new revocation list`,
    );
  }

  private async lookNow(): Promise<void> {
    // Files that are missing for a moment are being replaced.
    const stamp = await stampOf(this.paths).catch(() => this.stamp);
    if (this.isClosed) return;
    if (stamp === this.stamp) {
      this.checkAge();
      return;
    }
    // Some file systems change the times of a file some while after it was written.
    if ((await digestOf(this.paths)) === this.digest) this.stamp = stamp;
    else await this.replace(false);
  }
}

function filesOf(paths: CredentialPaths): readonly string[] {
  const { certFile, keyFile, clientCertFile, clientKeyFile, caFile, crlFile } = paths;
  return [certFile, keyFile, clientCertFile, clientKeyFile, caFile, crlFile].filter(
    (file) => typeof file === "string",
  );
}

async function stampOf(paths: CredentialPaths): Promise<string> {
  const stats = await Promise.all(filesOf(paths).map((file) => stat(file, { bigint: true })));
  return stats.map(({ mtimeNs, ctimeNs, size, ino }) => `${mtimeNs}/${ctimeNs}/${size}/${ino}`).join(" ");
}

/** The contents of pipes, by device and inode: a pipe can be read once only, and clients and peers may share one. */
const pipeContents = new Map<string, Promise<Buffer>>();

async function contentsOf(file: string, bytesMax: number): Promise<Buffer> {
  const found = await stat(file, { bigint: true });
  if (!found.isFIFO()) return readBounded(file, bytesMax);
  const pipe = `${found.dev}/${found.ino}`;
  const contents = pipeContents.get(pipe) ?? readBounded(file, bytesMax);
  pipeContents.set(pipe, contents);
  return contents;
}

/** A digest of the files' contents. An unreadable file counts as empty. */
async function digestOf(paths: CredentialPaths): Promise<string> {
  const hash = createHash("sha256");
  for (const file of filesOf(paths)) {
    const bytesMax = file === paths.crlFile ? inputBytesMax.revocationList : inputBytesMax.file;
    const contents = await contentsOf(file, bytesMax).catch(() => Buffer.alloc(0));
    hash.update(`${contents.length} `).update(contents);
  }
  return hash.digest("hex");
}

async function read(paths: CredentialPaths): Promise<Credentials> {
  const { certFile, keyFile, clientCertFile, clientKeyFile, caFile, crlFile } = paths;
  const { certificate, ...own } = await readPair(certFile, keyFile);
  const hasOther = typeof clientCertFile === "string" && typeof clientKeyFile === "string";
  const { certificate: other, ...client } = hasOther
    ? await readPair(clientCertFile, clientKeyFile)
    : { ...own, certificate };
  const authorities = caFile === null ? [] : await readAuthorities(caFile);
  const ca = caFile === null ? null : Buffer.from(authorities.map(String).join(""));
  const ends = [{ file: certFile, notAfterMs: endOf([certificate]) }];
  if (hasOther) ends.push({ file: clientCertFile, notAfterMs: endOf([other]) });
  if (caFile !== null) ends.push({ file: caFile, notAfterMs: endOf(authorities) });
  const revocations =
    typeof crlFile === "string"
      ? await readWith(crlFile, readRevocationLists, inputBytesMax.revocationList)
      : [];
  return { ...own, certificate, client, ca, revocations, ends };
}

/** A renewed CA replaces its predecessor of the same name. With another key, the predecessor may be needed until it expires. */
function endOf(certificates: readonly X509Certificate[]): number {
  const end = ({ validTo }: X509Certificate): number => Date.parse(validTo);
  const isReplaced = (old: X509Certificate): boolean =>
    certificates.some(
      (other) =>
        other.subject === old.subject &&
        end(other) > end(old) &&
        (end(old) < Date.now() || other.publicKey.equals(old.publicKey)),
    );
  return Math.min(...certificates.filter((one) => !isReplaced(one)).map(end));
}

async function readPair(
  certFile: string,
  keyFile: string,
): Promise<CertificateAndKey & { readonly certificate: X509Certificate }> {
  const [cert, certificate] = await readWith(certFile, (file) => {
    const first = new X509Certificate(file);
    return [isDer(file) ? Buffer.from(first.toString()) : file, first] as const;
  });
  const [key, privateKey] = await readWith(keyFile, (file) => {
    const made = isDer(file) ? keyOfDer(file) : createPrivateKey(file);
    return [isDer(file) ? Buffer.from(made.export({ type: "pkcs8", format: "pem" })) : file, made] as const;
  });
  if (!certificate.checkPrivateKey(privateKey))
    throw new Error(`${keyFile} is not the key of ${certFile}; use a matching certificate and key`);
  return { cert, key, certificate };
}

async function readAuthorities(caFile: string): Promise<readonly X509Certificate[]> {
  const authorities = await readWith(caFile, (file) =>
    blocksOf(file, "CERTIFICATE").map((block) => new X509Certificate(block)),
  );
  if (authorities.length === 0)
    throw new Error(
      `${caFile} holds no certificate; it must contain the CA certificates, as DER or as PEM in UTF-8`,
    );
  return authorities;
}

/** DER does not indicate which of the three key formats it contains. */
function keyOfDer(file: Buffer): KeyObject {
  for (const type of ["pkcs8", "sec1"] as const) {
    try {
      return createPrivateKey({ key: file, format: "der", type });
    } catch {
      // The key has another format.
    }
  }
  return createPrivateKey({ key: file, format: "der", type: "pkcs1" });
}

async function readWith<T>(
  file: string,
  parse: (contents: Buffer) => T,
  bytesMax: number = inputBytesMax.file,
): Promise<T> {
  let contents: Buffer;
  try {
    contents = await contentsOf(file, bytesMax);
  } catch (error) {
    const remedy =
      error instanceof InputLimitError ? "" : "; check that it exists and that this user may read it";
    throw new Error(`${file} cannot be read: ${errorMessage(error)}${remedy}`, { cause: error });
  }
  try {
    return parse(contents);
  } catch (error) {
    throw new Error(
      `${file} cannot be used: ${errorMessage(error)}; it must be PEM or DER, and PEM must be UTF-8 and not indented`,
      {
        cause: error,
      },
    );
  }
}
