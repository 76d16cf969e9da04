// The package etcd3: transactions, watches, leases, locks and elections. Its arguments are the endpoints.

const assert = require("node:assert/strict");
const { once } = require("node:events");
const { Etcd3, EtcdLockFailedError } = require("etcd3");

async function main() {
  const client = new Etcd3({ hosts: process.argv.slice(2) });
  const watcher = await client.watch().prefix("node/").create();
  const deleted = once(watcher, "delete");
  const lease = client.lease(30);
  await lease.put("node/leased").value("here");
  await lease.revoke();
  assert.equal(String((await deleted)[0].key), "node/leased");

  const add = (tx) => tx.get("node/count").number().then((count) => tx.put("node/count").value((count ?? 0) + 1));
  await Promise.all(Array.from({ length: 3 }, () => client.stm().transact(add)));
  assert.deepEqual(await client.getAll().prefix("node/").strings(), { "node/count": "3" });

  await client.lock("door").do(() => assert.rejects(client.lock("door").acquire(), EtcdLockFailedError));

  const first = client.election("boss").campaign("ana");
  await first.wait();
  const second = client.election("boss").campaign("ben");
  const elected = second.wait();
  assert.equal(await client.election("boss").leader(), "ana");
  await first.resign();
  await elected;
  assert.equal(await client.election("boss").leader(), "ben");
  await second.resign();
  await watcher.cancel();
  client.close();
}

main().catch((error) => {
  console.error(error);
  process.exit(1);
});
