// socket.io with its Redis adapter: three servers at two nodes. One of them finds all sockets, and hears from each.

const { deepEqual } = require("node:assert/strict");
const { once } = require("node:events");
const { createServer } = require("node:http");
const { createAdapter } = require("@socket.io/redis-adapter");
const { Server } = require("socket.io");
const { io } = require("socket.io-client");
const { connect, killLeader, range, run } = require("./cluster");

async function serve(number) {
  const [publisher, subscriber] = [connect(number), connect(number)];
  const http = createServer().listen(0, "127.0.0.1");
  const server = new Server(http, { adapter: createAdapter(publisher, subscriber) });
  await once(http, "listening");
  const browser = io(`http://127.0.0.1:${http.address().port}`).on("who", (answer) => answer(number));
  await Promise.all([once(browser, "connect"), subscriber.ping()]);
  return server;
}

run(async () => {
  const [first] = await Promise.all(range(3).map(serve));
  for (const round of range(10)) {
    if (round === 3) killLeader();
    deepEqual((await first.fetchSockets()).length, 3);
    deepEqual((await first.timeout(10_000).emitWithAck("who")).sort(), range(3));
  }
  // This waits for the next leader.
  deepEqual(await connect(0).dbsize(), 0);
});
