/** The packed package in projects that use test runners and frameworks. */

import { before } from "node:test";
import { describeHosts } from "./hosts.ts";
import { context, findTarball } from "./projects.ts";

before(findTarball);
describeHosts(context);
