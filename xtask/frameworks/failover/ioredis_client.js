// ioredis through Sentinel, or as a cluster client.

const Redis = require("ioredis");
const { name, nodes, serve } = require("./driver");

const client = process.argv[2] === "sentinel" ? new Redis({ sentinels: nodes, name: "mymaster" }) : new Redis.Cluster(nodes);
client.on("error", console.error);
serve((number) => client.sadd(name, number));
