// Redlock guards a counter that is read and written in two steps. The whole cluster counts as one Redis.

const { deepEqual, rejects } = require("node:assert/strict");
const Redlock = require("redlock");
const { connect, fail, killLeader, range, run } = require("./cluster");

const [CLIENTS, ROUNDS, TTL_MS] = [6, 25, 600_000];
const locks = (client, retryCount) =>
  new Redlock([client], { retryCount, retryDelay: 10, retryJitter: 5 }).on("clientError", fail);

async function addOnes(client, seen) {
  const redlock = locks(client, -1);
  for (const _ of range(ROUNDS)) {
    const lock = await redlock.lock(["guard", "second guard"], TTL_MS);
    const count = Number(await client.get("count"));
    if (seen.push(count) === (CLIENTS * ROUNDS) / 3) killLeader();
    await lock.extend(TTL_MS);
    await client.set("count", count + 1);
    await lock.unlock();
  }
}

run(async () => {
  const [clients, seen] = [range(CLIENTS).map(connect), []];
  const held = await locks(clients[0], 0).lock("held", TTL_MS);
  await Promise.all(clients.map((client) => addOnes(client, seen)));
  deepEqual(seen, range(CLIENTS * ROUNDS));
  await rejects(locks(clients[1], 0).lock("held", TTL_MS), Redlock.LockError);
  await held.unlock();
  deepEqual(await clients[1].keys("*"), ["count"]);
});
