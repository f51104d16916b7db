/**
 * A plain model of one namespace, and random sequences of operations on it.
 */

import type { Health } from "@quorate/registry";
import * as fc from "fast-check";

/** Everything that a registration says. */
export type Description = {
  readonly service: string;
  readonly address: string;
  readonly tags: readonly string[];
  /** Empty: none. */
  readonly role: string;
  /** The TTL in seconds of each check, by its ID. */
  readonly checks: Readonly<Record<string, number>>;
};

/** `age` chooses the incarnation that an operation speaks for: 0 is the latest of the ID, 1 the one before. Null: no fence. */
export type Operation = { readonly id: string } & (
  | { readonly kind: "register"; readonly description: Description }
  /** Registers again in the same incarnation, with some fields changed. This is also how a role is taken and given up. */
  | { readonly kind: "change"; readonly changes: Partial<Description>; readonly description: Description }
  | { readonly kind: "update"; readonly age: number; readonly tags: readonly string[] }
  | { readonly kind: "report"; readonly age: number; readonly check: string | null; readonly health: Health }
  | { readonly kind: "drain" | "deregister"; readonly age: number | null }
  | { readonly kind: "expire" }
);

/** One incarnation. It is live while the model's `instances` has it. */
export type Incarnation = {
  readonly id: string;
  description: Description;
  states: Record<string, Health>;
  isDraining: boolean;
  /** Whether it was registered as a new incarnation, as a process does. */
  readonly isProcess: boolean;
  /** As the system under test returned it. */
  fence: number;
  /** How often a check became critical. */
  falls: number;
};

/** What callers see of an instance. */
export type Visible = Pick<Description, "service" | "address" | "tags"> & {
  readonly id: string;
  readonly health: Health;
  readonly isDraining: boolean;
  readonly fence: number;
};

/** The instances of a namespace, and every incarnation that there has been. */
export class Model {
  readonly instances = new Map<string, Incarnation>();
  private readonly history: Incarnation[] = [];

  /** The incarnation of an ID that is `age` before its latest. */
  incarnation(id: string, age: number): Incarnation | undefined {
    return this.history.filter((each) => each.id === id).at(-1 - age);
  }

  isLive(incarnation: Incarnation): boolean {
    return this.instances.get(incarnation.id) === incarnation;
  }

  /** Whether another instance has the role that a description asks for. */
  isRoleTaken(id: string, { service, role }: Description): boolean {
    const holder = this.roles()[`${service}/${role}`];
    return holder !== undefined && holder !== id;
  }

  /** Whether the ID has a role that a registration without its fence must leave alone. */
  isProtected(id: string, isNewIncarnation: boolean): boolean {
    const live = this.instances.get(id);
    return live !== undefined && live.description.role !== "" && (isNewIncarnation || live.isProcess);
  }

  /** Whether a removal without the fence would leave the role to expire, which `role-handover.test.ts` covers. */
  needsFence({ isProcess, description }: Incarnation): boolean {
    return isProcess && description.role !== "" && Object.keys(description.checks).length > 0;
  }

  /** Starts an incarnation. If it follows from a change of `changed`, the checks keep their status. */
  begin(id: string, description: Description, fence: number, changed?: Incarnation): void {
    const [states, isProcess] = [changed?.states ?? {}, changed === undefined];
    const incarnation = { id, description, states, isDraining: false, isProcess, fence, falls: 0 };
    this.describe(incarnation, description);
    this.instances.set(id, incarnation);
    this.history.push(incarnation);
  }

  describe(incarnation: Incarnation, description: Description): void {
    const { states } = incarnation;
    incarnation.description = description;
    incarnation.states = Object.fromEntries(
      Object.keys(description.checks).map((id) => [id, states[id] ?? "passing"]),
    );
  }

  /** The highest fence that an ID has had, or a holder of the role in `description`. */
  highestFence(id: string, { service, role }: Description): number {
    const isRival = ({ description }: Incarnation): boolean =>
      role !== "" && description.role === role && description.service === service;
    return Math.max(
      0,
      ...this.history.filter((each) => each.id === id || isRival(each)).map(({ fence }) => fence),
    );
  }

  /** IDs by `service/role`. */
  roles(): Record<string, string> {
    const holders = [...this.instances.values()].filter(({ description }) => description.role !== "");
    return Object.fromEntries(
      holders.map(({ id, description: { service, role } }) => [`${service}/${role}`, id]),
    );
  }

  visible(): Visible[] {
    return [...this.instances.values()].map(
      ({ id, description: { service, address, tags }, states, isDraining, fence }) => {
        const health = (["critical", "warning"] as const).find((state) =>
          Object.values(states).includes(state),
        );
        return { id, service, address, tags, health: health ?? "passing", isDraining, fence };
      },
    );
  }
}

const id = fc.constantFrom("a", "b");
const tags = fc.subarray(["blue", "v2"]);
const age = fc.constantFrom(0, 0, 1);
const fields = {
  service: fc.constantFrom("db", "db", "web"),
  address: fc.constantFrom("127.0.0.1", "127.0.0.2"),
  tags,
  role: fc.constantFrom("", "", "primary", "primary", "backup"),
  checks: fc.constantFrom<Description["checks"]>({}, {}, { one: 600 }, { one: 900 }, { one: 900, two: 1200 }),
};
const description = fc.record(fields, { noNullPrototype: true });
const kind = <Kind extends Operation["kind"]>(...names: Kind[]): fc.Arbitrary<Kind> =>
  fc.constantFrom(...names);

const operation: fc.Arbitrary<Operation> = fc.oneof(
  { weight: 3, arbitrary: fc.record({ id, kind: kind("register"), description }) },
  {
    weight: 4,
    arbitrary: fc.record({
      id,
      kind: kind("change"),
      changes: fc.record(fields, { requiredKeys: [] }),
      description,
    }),
  },
  { weight: 3, arbitrary: fc.record({ id, kind: kind("update"), age, tags }) },
  {
    weight: 3,
    arbitrary: fc.record({
      ...{ id, kind: kind("report"), age, check: fc.constantFrom(null, null, "two") },
      health: fc.constantFrom<Health>("passing", "warning", "critical", "critical"),
    }),
  },
  {
    weight: 3,
    arbitrary: fc.record({ id, kind: kind("drain", "drain", "deregister"), age: fc.option(age) }),
  },
  { weight: 1, arbitrary: fc.record({ id, kind: kind("expire") }) },
);

/** Sequences of operations on two IDs. */
export const sequences = fc.array(operation, { maxLength: 40, size: "max" });

const plain: Description = { service: "db", address: "127.0.0.1", tags: [], role: "", checks: { one: 600 } };
const change = (id: string, changes: Partial<Description>): Operation => ({
  id,
  kind: "change",
  changes,
  description: plain,
});

/** A sequence that every run includes, so that a short run reaches the states that chance rarely does. */
export const tour: Operation[] = [
  // A standby that registered before the primary is rejected, and later promoted.
  change("a", {}),
  change("b", { role: "primary", checks: {} }),
  change("a", { role: "primary" }),
  { id: "b", kind: "deregister", age: 0 },
  change("a", { role: "primary" }),
  // An update keeps the health and a drain.
  { id: "a", kind: "report", age: 0, check: null, health: "critical" },
  { id: "a", kind: "update", age: 0, tags: ["v2"] },
  { id: "a", kind: "drain", age: 0 },
  { id: "a", kind: "update", age: 0, tags: ["blue"] },
  // The holder of a role is not replaced, and a former incarnation changes nothing.
  { id: "a", kind: "register", description: { ...plain, role: "backup" } },
  { id: "a", kind: "deregister", age: 0 },
  { id: "a", kind: "register", description: { ...plain, role: "backup" } },
  change("a", { role: "" }),
  { id: "a", kind: "drain", age: 1 },
  { id: "a", kind: "update", age: 1, tags: ["v2"] },
  { id: "a", kind: "deregister", age: 1 },
  // The lease and the key follow the checks and the service.
  { id: "a", kind: "deregister", age: 0 },
  change("a", {}),
  change("a", { role: "backup" }),
  change("a", { checks: { one: 900 } }),
  change("a", { service: "web" }),
  { id: "a", kind: "expire" },
  { id: "a", kind: "update", age: 0, tags: [] },
];
