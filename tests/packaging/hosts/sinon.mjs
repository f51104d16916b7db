import { useFakeTimers } from "sinon";
import useCluster from "./scenario.cjs";

if (process.argv[2] === "after") await (await (await import("quorate")).join()).close();
const clock = useFakeTimers();
await useCluster(await import("quorate"));
clock.restore();
console.log("done");
