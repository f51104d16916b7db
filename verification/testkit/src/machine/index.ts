/**
 * The parts of a simulated machine, shared by the simulator and the virtual clusters of tests.
 */

export { MachineClock } from "./machine-clock.ts";
export { type LinkFault, noLinkFault, SimNetwork } from "./network.ts";
export { StateDisk } from "./state-disk.ts";
