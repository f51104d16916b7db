/** The metrics of the locks and rate limits of `join()`. */

import assert from "node:assert/strict";
import { once } from "node:events";
import { test } from "node:test";
import { join } from "@quorate/quorate";
import { scratch, until } from "@quorate/testkit";

test("/metrics counts the holds, waits, losses and rejections of the processes that share a member", {
  timeout: 60_000,
}, async (context) => {
  const options = { log: { write() {} }, name: "one", dataDir: scratch(context), clientPort: 0 };
  await using owner = await join(options);
  await using guest = await join(options);
  const scrape = async (): Promise<string> => (await fetch(`${owner.urls[0]}/metrics`)).text();
  const shows = (...lines: string[]): Promise<unknown> =>
    until(async () => {
      const text = await scrape();
      return lines.every((line) => text.includes(`\nquorate_${line}\n`));
    });
  await shows('lock_lost_total{kind="mutex"} 0');

  const permit = await owner.mutex("user-7").acquire();
  const waiting = guest.mutex("user-7").acquire();
  waiting.catch(() => undefined);
  assert.equal(await guest.mutex("user-7").tryAcquire(), null);
  assert.equal(await guest.mutex("user-7").tryAcquire({ owner: "cart", holdMs: 1_000 }), null);
  await guest.mutex("cart").acquire({ owner: "cart", holdMs: 60_000 });
  const lock = await guest.lock("order");
  await assert.rejects(owner.lock("order", { waitMs: 0 }), { code: "lock-timeout" });
  const semaphore = await owner.semaphore("pdf", { limit: 2 }).acquire();
  const lost = Promise.all([lock, semaphore].map(({ signal }) => once(signal, "abort")));
  await owner.delete(lock.key);
  await owner.delete({ prefix: "/quorate/semaphore/pdf/" });
  await lost;
  await guest.withLock("order", () => undefined);
  guest.singleton("consumer", () => undefined);
  const limiter = guest.rateLimit("api", { limit: 1, windowMs: 366 * 86_400_000, timeoutMs: 30_000 });
  for (let count = 0; count < 4; count++) await limiter.consume("user-7");
  await shows(
    ...['lock_holds{kind="mutex"} 1', 'lock_holds{kind="singleton"} 1', 'lock_holds{kind="lock"} 0'],
    ...['lock_waiters{kind="mutex"} 1', 'lock_wait_seconds_count{kind="lock"} 2'],
    ...['lock_rejections_total{kind="mutex"} 2', 'lock_rejections_total{kind="lock"} 1'],
    ...[
      'lock_lost_total{kind="lock"} 1',
      'lock_lost_total{kind="semaphore"} 1',
      'lock_lost_total{kind="mutex"} 0',
    ],
    'rate_limit_rejections_total{name="api"} 3',
  );
  const text = await scrape();
  for (const what of ["hold", "wait"])
    assert.ok(Number(new RegExp(`oldest_${what}_seconds\\{kind="mutex"\\} (.+)`).exec(text)?.[1]) > 1, what);
  assert.doesNotMatch(text, /user-7/);

  await guest.close();
  await shows(
    'lock_holds{kind="singleton"} 0',
    'lock_waiters{kind="mutex"} 0',
    'lock_lost_total{kind="singleton"} 0',
  );
  await permit.release();
});
