/**
 * A plan is a list of episodes, each with one operation or two that overlap. README.md has the syntax.
 */

import { randomStream } from "@quorate/testkit/random";
import { UsageError } from "../command-line.ts";
import { type RecipeName, recipes } from "./recipes.ts";

/** The kinds of operations, each with a pattern of its variants. */
const variants = {
  nothing: "",
  deploy: "rollback",
  "bad-deploy": "before-join|after-join|late",
  scale: "[3-9]",
  drain: "one|all",
  oom: "one|two|all",
  "oom-with-disk": "one|two|all",
  exception: "one|two|all",
  "node-loss": "disk-kept|with-disk",
  "node-loss-of-two": "",
  pause: "[0-9]+",
  partition: "[0-9]+",
  "dns-outage": "",
  "full-restart": "at-once|via-zero",
};

export type OperationKind = keyof typeof variants;
export const operationKinds = Object.keys(variants) as OperationKind[];

export type Operation = {
  readonly text: string;
  readonly kind: OperationKind;
  readonly variant: string | null;
  /** 0 is the singleton's holder, and 1 the next replica; null leaves the choice to the seed. */
  readonly victim: number | null;
  readonly delayMs: number;
};

/** The operations of an episode. @throws UsageError */
export function parseEpisode(episode: string): Operation[] {
  return episode.split("+").map((text) => {
    const [, name, variant = null, victim, delay = "0"] =
      /^([a-z-]+)(?::([\w-]+))?(?:@(\d))?(?:~(\d+(?:\.\d+)?))?$/.exec(text) ?? [];
    const kind = operationKinds.find((each) => each === name);
    if (kind === undefined)
      throw new UsageError(
        `"${text}" is not an operation. Write KIND[:VARIANT][@VICTIM][~SECONDS], with one of: ${operationKinds.join(", ")}.`,
      );
    if (variant !== null && !new RegExp(`^(?:${variants[kind]})$`).test(variant))
      throw new UsageError(`${kind} has no variant "${variant}". Use ${variants[kind] || "none"}.`);
    return {
      text,
      kind,
      variant,
      victim: victim === undefined ? null : Number(victim),
      delayMs: Number(delay) * 1000,
    };
  });
}

/** Virtual machines have a fixed list of addresses, so they neither scale nor use DNS. */
export function appliesTo(recipe: RecipeName, kind: OperationKind): boolean {
  return recipe !== "vms" || (kind !== "scale" && kind !== "dns-outage");
}

/** Deploys and scaling are the most frequent operations, so they occur twice. */
const ordinaryKinds: readonly OperationKind[] = [
  ...operationKinds.filter((kind) => kind !== "oom-with-disk" && kind !== "node-loss-of-two"),
  "deploy",
  "bad-deploy",
  "scale",
];
const overlapsPerMillion = 220_000;

/** Draws `count` operations. Kinds and variants come from shuffled decks, so that every one occurs before any deck repeats. */
export function drawPlan(recipe: RecipeName, seed: number, count: number): string[] {
  const random = randomStream(seed, `plan of ${recipe}`);
  const deckOf = <Card>(cards: readonly Card[]): (() => Card) => {
    const left: Card[] = [];
    return () => {
      if (left.length === 0) left.push(...random.shuffle(cards));
      return left.pop() as Card;
    };
  };
  const drawKind = deckOf(ordinaryKinds.filter((kind) => appliesTo(recipe, kind)));
  const varied: OperationKind[] = ["bad-deploy", "drain", "full-restart"];
  if (recipes[recipe].controller !== "deployment") varied.push("node-loss");
  const variantDecks = new Map(varied.map((kind) => [kind, deckOf(variants[kind].split("|"))]));

  const episodes: string[] = [];
  for (let drawn = 0; drawn < count; drawn++) {
    const kind = drawKind();
    const variant = variantDecks.get(kind)?.();
    const text = variant === undefined ? kind : `${kind}:${variant}`;
    const last = episodes.at(-1);
    const canOverlap = last !== undefined && !last.includes("+") && last !== "nothing" && kind !== "nothing";
    if (random.chance(overlapsPerMillion) && canOverlap)
      episodes.push(`${episodes.pop()}+${text}~${random.between(2, 12)}`);
    else episodes.push(text);
  }
  return episodes;
}
