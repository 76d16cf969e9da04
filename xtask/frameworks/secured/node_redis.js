// node-redis with TLS and a key.

const { createClient, createCluster, createSentinel } = require("@redis/client");
const { host, port, ca, password, name, way } = require("./settings");

const secured = { password, socket: { tls: true, ca } };
const url = `rediss://${host}:${port}`;
const client = {
  plain: () => createClient({ url, ...secured }),
  sentinel: () =>
    createSentinel({ name: "mymaster", sentinelRootNodes: [{ host, port }], nodeClientOptions: secured, sentinelClientOptions: secured }),
  cluster: () => createCluster({ rootNodes: [{ url }], defaults: secured }),
}[way]();

client.connect().then(async () => {
  await client.sAdd("done", name);
  await client.publish("forbidden", "m").catch((error) => console.log(error.message));
  await client.close();
});
