/**
 * The public interface of `@quorate/machine-member`. See README.md. It runs in a browser; `@quorate/machine-member/node` starts members.
 */

export type { DiskMember } from "./disk/disk-member.ts";
/** @internal */
export { OutcomeReporter } from "./outcome-reporter.ts";
export {
  MachineMember,
  type MachineSession,
  type ProposeArguments,
  type ProposeOptions,
} from "./typed/machine-member.ts";
export { VersionSwitch } from "./typed/version-switch.ts";
