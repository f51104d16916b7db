/**
 * Objects that all callers with the same ID share. One that a caller still has must stay the only one: two would each reserve numbers
 * or permits. The recently used ones are kept even if no caller has them.
 */

/** See the top of this file. */
export class SharedObjects {
  private readonly keptMax: number;
  private readonly kept = new Map<string, object>();
  private readonly weak = new Map<string, WeakRef<object>>();
  private readonly collected = new FinalizationRegistry<string>((id) => {
    if (this.weak.get(id)?.deref() === undefined) this.weak.delete(id);
  });

  constructor(keptMax: number) {
    this.keptMax = keptMax;
  }

  /** Returns the object with this ID, which is created on first use. */
  get<Shared extends object>(id: string, create: () => Shared): Shared {
    if (!this.kept.has(id)) {
      if (this.kept.size >= this.keptMax) this.weaken();
      this.kept.set(id, this.weak.get(id)?.deref() ?? create());
    }
    return this.kept.get(id) as Shared;
  }

  private weaken(): void {
    for (const [id, shared] of this.kept) {
      if (this.weak.get(id)?.deref() === shared) continue;
      this.weak.set(id, new WeakRef(shared));
      this.collected.register(shared, id);
    }
    this.kept.clear();
  }
}
