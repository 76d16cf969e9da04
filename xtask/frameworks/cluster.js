// What the JavaScript programs share. The driver names the leader's process and the two other nodes.

const Redis = require("ioredis");

const urls = process.env.REDIS_URLS.split(" ");

exports.range = (count) => [...Array(count).keys()];

exports.killLeader = () => process.kill(Number(process.env.LEADER_PID), "SIGKILL");

exports.fail = (error) => {
  console.error(error);
  process.exit(1);
};

exports.connect = (number) => new Redis(urls[number % 2], { maxRetriesPerRequest: null }).on("error", exports.fail);

// A program that ends before `main` does has failed.
exports.run = (main) => {
  process.exitCode = 1;
  main().then(() => process.exit(0), exports.fail);
};
