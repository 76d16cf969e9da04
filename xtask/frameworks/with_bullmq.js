// BullMQ: plain, delayed and prioritised jobs, retries, a flow, a scheduler, and the stream of events.

const { deepEqual } = require("node:assert/strict");
const { FlowProducer, Queue, QueueEvents, Worker } = require("bullmq");
const { connect, fail, killLeader, range, run } = require("./cluster");

const [JOBS, TICKS] = [150, 3];
const runs = [];

async function work(job) {
  runs.push(job.name);
  if (job.data.number === JOBS / 3) killLeader();
  if (job.name === "flaky" && job.attemptsMade < 2) throw new Error("not yet");
  await Promise.all([job.updateProgress(50), job.log("half")]);
  return Object.values(await job.getChildrenValues()).reduce((sum, value) => sum + value, job.data.number ** 2);
}

run(async () => {
  const on = (number, options) => ({ connection: connect(number), ...options });
  const [queue, flows] = [new Queue("q", on(0)), new FlowProducer(on(1))];
  const events = new QueueEvents("q", on(1, { lastEventId: "0" }));
  const workers = range(2).map((number) => new Worker("q", work, on(number, { concurrency: 4 })));
  for (const part of [queue, flows, events, ...workers]) part.on("error", fail);

  const names = [...range(JOBS).map(String), ...Array(TICKS).fill("tick"), "flaky", "parent", "child", "child"];
  const results = [];
  const done = new Promise((resolve) => events.on("completed", (end) => results.push(end) === names.length && resolve()));

  const node = (name, number, children) => ({ name, queueName: "q", data: { number }, children });
  const flow = await flows.add(node("parent", 0, [node("child", 3), node("child", 4)]));
  await queue.upsertJobScheduler("ticks", { every: 500, limit: TICKS }, { name: "tick", data: { number: 0 } });
  await queue.add("flaky", { number: 0 }, { attempts: 3, backoff: 200 });
  const ids = [];
  for (const number of range(JOBS)) {
    const options = [{ delay: 300 }, { priority: 1 + (number % 7) }, {}][number % 3];
    ids.push((await queue.add(String(number), { number }, options)).id);
  }
  await done;
  await Promise.all(workers.map((worker) => worker.close()));

  const resultsOf = (id) => results.filter((end) => end.jobId === id).map((end) => end.returnvalue);
  deepEqual(runs.sort(), [...names, "flaky", "flaky"].sort());
  deepEqual(ids.map(resultsOf), range(JOBS).map((number) => [number ** 2]));
  deepEqual(resultsOf(flow.job.id), [25]);
  for (const id of ids) deepEqual((await queue.getJobLogs(id)).logs, ["half"]);
  deepEqual(Object.entries(await queue.getJobCounts()).filter(([, count]) => count), [["completed", names.length]]);
  deepEqual((await queue.clean(0, 10, "completed")).length, 10);
  await queue.obliterate();
  deepEqual(await queue.getCompletedCount(), 0);
});
