/** Enumerates the inputs of a pure function. */

export const both = [false, true];

/** Every combination of the choices. */
export function product<Value>(choices: { [Key in keyof Value]: readonly Value[Key][] }): Value[] {
  return Object.entries<readonly unknown[]>(choices).reduce<object[]>(
    (rows, [key, values]) => rows.flatMap((row) => values.map((value) => ({ ...row, [key]: value }))),
    [{}],
  ) as Value[];
}
