/**
 * An inventory: items are stocked, and customers reserve them one at a time, each with a unique ticket. This is the
 * example's correct state machine.
 */

import type { Command, SnapshotWriter, StateMachine } from "quorate/member";

const encoder = new TextEncoder();
const decoder = new TextDecoder();

/** A command. `nonce` is a string that is unique to it. */
export type InventoryCommand =
  | { readonly kind: "stock"; readonly item: string; readonly count: number; readonly nonce: string }
  | { readonly kind: "reserve"; readonly item: string; readonly customer: string; readonly nonce: string };

/** A command's result. Errors are values, never exceptions, because every member must continue identically. */
export type InventoryResult =
  { readonly left: number } | { readonly ticket: number; readonly left: number } | { readonly error: string };

/** The machine's complete state. */
export type InventoryState = {
  /** The count of each item, sorted by item name. */
  readonly stock: readonly (readonly [item: string, count: number])[];
  readonly nextTicket: number;
};

/** Encodes a command. */
export function encodeCommand(command: InventoryCommand): Uint8Array {
  return encoder.encode(JSON.stringify(command));
}

/** Encodes a state. */
export function encodeState(state: InventoryState): Uint8Array {
  return encoder.encode(JSON.stringify(state));
}

/** The replicated inventory. */
export class Inventory implements StateMachine<InventoryResult> {
  private stock = new Map<string, number>();
  private nextTicket = 1;

  /** The number of units of an item in stock. */
  left(item: string): number {
    return this.stock.get(item) ?? 0;
  }

  get state(): InventoryState {
    // Sorted, because a Map's order depends on insertion history.
    const stock = [...this.stock].sort(([one], [other]) => (one < other ? -1 : 1));
    return { stock, nextTicket: this.nextTicket };
  }

  apply(commands: readonly Command[]): readonly InventoryResult[] {
    return commands.map(({ data }) => this.execute(data));
  }

  private execute(data: Uint8Array): InventoryResult {
    let command: InventoryCommand;
    try {
      command = JSON.parse(decoder.decode(data)) as InventoryCommand;
    } catch {
      return { error: "the command is not valid JSON" };
    }
    const { item } = command;
    const left = this.left(item);
    if (command.kind === "stock") {
      this.stock.set(item, left + command.count);
      return { left: left + command.count };
    }
    if (left === 0) return { error: `${item} is sold out` };
    this.stock.set(item, left - 1);
    return { ticket: this.nextTicket++, left: left - 1 };
  }

  snapshot(): Uint8Array {
    return encodeState(this.state);
  }

  restore(): SnapshotWriter {
    const chunks: Uint8Array[] = [];
    return {
      // A chunk may be a view of a reused buffer.
      write: (chunk) => void chunks.push(chunk.slice()),
      finish: () => {
        const text =
          chunks.map((chunk) => decoder.decode(chunk, { stream: true })).join("") + decoder.decode();
        const { stock, nextTicket } = JSON.parse(text) as InventoryState;
        this.stock = new Map(stock);
        this.nextTicket = nextTicket;
      },
      abort: () => undefined,
    };
  }

  digest(): string {
    return JSON.stringify(this.state);
  }
}
