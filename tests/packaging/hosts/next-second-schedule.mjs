export const dynamic = "force-dynamic";

/** Declares the name of a running schedule, as a module does that is in the bundles of several routes. */
export function GET() {
  try {
    globalThis.cluster.schedule("report", "* * * * * *", () => console.log("second report"));
    return Response.json("replaced");
  } catch (error) {
    return Response.json(error.code);
  }
}
