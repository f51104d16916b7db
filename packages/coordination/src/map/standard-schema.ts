/**
 * Validation through the Standard Schema interface (standardschema.dev, version 1), which Zod, Valibot and ArkType implement.
 */

import { ClientError } from "@quorate/etcd-client/error";

type Issue = {
  readonly message: string;
  readonly path?: readonly (PropertyKey | { readonly key: PropertyKey })[] | undefined;
};

type Validation<Output> =
  { readonly value: Output; readonly issues?: undefined } | { readonly issues: readonly Issue[] };

/** A validator of any library that implements Standard Schema. */
export type StandardSchema<Input = unknown, Output = Input> = {
  readonly "~standard": {
    readonly version: 1;
    readonly validate: (value: unknown) => Validation<Output> | Promise<Validation<Output>>;
    readonly types?: { readonly input: Input; readonly output: Output } | undefined;
  };
};

const issuesShownMax = 3;

/** Returns the schema's output. Throws ClientError `invalid`, whose text begins with `subject`. */
export async function validate<Output>(
  schema: StandardSchema<unknown, Output>,
  value: unknown,
  subject: string,
): Promise<Output> {
  const result = await schema["~standard"].validate(value);
  if (result.issues === undefined) return result.value;
  const texts = result.issues.slice(0, issuesShownMax).map(({ message, path = [] }) => {
    const place = path.map((part) => String(typeof part === "object" ? part.key : part)).join(".");
    return place === "" ? message : `${place}: ${message}`;
  });
  throw new ClientError("invalid", `${subject} does not match the schema: ${texts.join("; ")}`, {
    cause: result.issues,
  });
}
