import { createClient } from "@quorate/client";
import { scenario } from "./self-forming-cluster.ts";

scenario(
  "a lock holder notices the deletion of its key although the server has ended its watch",
  async (cluster) => {
    cluster.makeStatic("a");
    cluster.start("a");
    await cluster.until(() => cluster.roles === "a+");
    const clientOf = (username: string) =>
      createClient({
        endpoints: cluster.machines("a").map(({ clientUrl }) => clientUrl),
        credentials: { username, password: "password" },
        ...cluster.testbed.startApplication(username).clientSeams({}),
      });
    const root = clientOf("root");
    for (const name of ["root", "app"]) {
      await root.auth.addUser(name, "password");
      await root.auth.addRole(name);
      await root.auth.grantRole(name, name);
    }
    await root.auth.grantPermission("app", "readwrite", { prefix: "job" });
    await root.auth.enable();
    const lock = await clientOf("app").lock("job", { ttlSeconds: 600 });
    await cluster.sleep(1000);
    await root.auth.revokeRole("app", "app");
    await cluster.sleep(3000);
    await root.delete({ prefix: "job" });
    await root.auth.grantRole("app", "app");
    await cluster.until(() => lock.signal.aborted);
    await root.auth.disable();
  },
);
