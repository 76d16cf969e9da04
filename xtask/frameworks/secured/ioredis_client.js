// ioredis with TLS and a key.

const Redis = require("ioredis");
const { host, port, ca, password, name, way } = require("./settings");

const secured = { password, tls: { ca } };
const toSentinels = { sentinelPassword: password, sentinelTLS: { ca }, enableTLSForSentinelMode: true };
const client = {
  plain: () => new Redis({ host, port, ...secured }),
  sentinel: () => new Redis({ sentinels: [{ host, port }], name: "mymaster", ...secured, ...toSentinels }),
  cluster: () => new Redis.Cluster([{ host, port }], { redisOptions: secured }),
}[way]();

client.on("error", (error) => {
  throw error;
});
client.sadd("done", name).then(async () => {
  await client.publish("forbidden", "m").catch((error) => console.log(error.message));
  client.disconnect();
});
