/**
 * Translates the forms that node-cron has and Croner lacks: full names, ranges that wrap around, steps beyond the field, and `L-3`.
 */

/** A part of an expression in Croner's syntax. A schedule has the slots of all its parts. */
export type CronPart = {
  readonly expression: string;
  /** If set, only the days count that are this many days before the last of their month. */
  readonly daysBeforeLast?: readonly number[];
};

/** A field's values are `[first, first + count)`, and its names are in that order. */
type Field = {
  readonly unit: string;
  readonly first: number;
  readonly count: number;
  readonly names?: readonly string[];
};

/** The fields of an expression with seconds. */
export const cronFields: readonly Field[] = [
  { unit: "seconds", first: 0, count: 60 },
  { unit: "minutes", first: 0, count: 60 },
  { unit: "hours", first: 0, count: 24 },
  { unit: "days", first: 1, count: 31 },
  {
    unit: "months",
    first: 1,
    count: 12,
    names: "january february march april may june july august september october november december".split(" "),
  },
  {
    unit: "days",
    first: 0,
    count: 7,
    names: "sunday monday tuesday wednesday thursday friday saturday".split(" "),
  },
];
const [dayField, weekdayField] = [3, 5];
const beforeLastPattern = /^L-([1-9]|[12]\d|30|0[1-9])$/i;
const monthLengths = [28, 29, 30, 31];

/** Leaves whatever it does not recognize for Croner to judge. */
export function translateCron(expression: string): readonly CronPart[] {
  const given = expression.trim().split(/\s+/);
  if (given.length < 5) return [{ expression }];
  const lists = (given.length === 5 ? ["0", ...given] : given).map((text, index) =>
    text.split(",").map((item) => translateItem(item, cronFields[index])),
  );
  const join = (days: readonly (string | number)[], weekdays = lists[weekdayField] ?? []): string =>
    lists
      .map((list, index) => (index === dayField ? days : index === weekdayField ? weekdays : list))
      .join(" ");
  const days = lists[dayField] ?? [];
  const otherDays = days.filter((item) => !beforeLastPattern.test(item));
  if (otherDays.length === days.length) return [{ expression: join(days) }];
  const daysBeforeLast = days.flatMap((item) => beforeLastPattern.exec(item)?.slice(1).map(Number) ?? []);
  const possible = daysBeforeLast.flatMap((count) => monthLengths.map((length) => length - count));
  // A day matches either the day of the month or the weekday, unless the weekday starts with a plus sign.
  const addsWeekdays = !/^(?:[*?]$|\+)/.test(lists[weekdayField]?.join() ?? "");
  const own = join([...new Set(possible.filter((day) => day > 0))], addsWeekdays ? ["*"] : undefined);
  const rest = otherDays.length > 0 ? [join(otherDays)] : addsWeekdays ? [join(["*"])] : [];
  return [{ expression: own, daysBeforeLast }, ...rest.map((each) => ({ expression: each }))];
}

function translateItem(item: string, field: Field | undefined): string {
  if (field === undefined) return item;
  const { first, count, names = [] } = field;
  const short = names.reduce((text, name) => text.replaceAll(new RegExp(name, "gi"), name.slice(0, 3)), item);
  const [, range, longStep] = /^([^/]+)\/(\d{1,9})$/.exec(short) ?? [];
  if (Number(longStep) > count) return translateItem(`${range}/${count}`, field);
  const [, plus = "", from = "", to = "", step = "1"] =
    /^(\+?)(\w{1,3})-(\w{1,3})(?:\/(\d{1,2}))?$/.exec(short) ?? [];
  const valueOf = (text: string): number => {
    const index = names.findIndex((name) => name.slice(0, 3) === text.toLowerCase());
    return index >= 0 ? first + index : /^\d+$/.test(text) ? Number(text) : Number.NaN;
  };
  const [start, end] = [valueOf(from), valueOf(to)];
  // Sunday is also 7.
  const highest = count === 7 ? 7 : first + count - 1;
  if (!(start > end && end >= first && start <= highest && Number(step) > 0)) return short;
  const length = Math.floor((end + count - start) / Number(step)) + 1;
  return (
    plus +
    Array.from({ length }, (_, index) => first + ((start - first + index * Number(step)) % count)).join()
  );
}
