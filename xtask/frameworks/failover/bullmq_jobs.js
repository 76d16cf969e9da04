// BullMQ through Sentinel: a queue and its worker.

const { Queue, Worker } = require("bullmq");
const { name, nodes, serve } = require("./driver");

const connection = { sentinels: nodes, name: "mymaster" };
const queue = new Queue(name, { connection }).on("error", console.error);
new Worker(name, async (job) => console.log(`done ${job.name}`), { connection }).on("error", console.error);
serve((number) => queue.add(number, {}));
