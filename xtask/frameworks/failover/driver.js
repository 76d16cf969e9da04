// The driver's side for the JavaScript programs: see xtask/src/frameworks/subject.rs.

const { createInterface } = require("node:readline");

exports.name = process.env.NAME;
exports.nodes = process.env.NODES.split(" ").map((node) => ({ host: node.split(":")[0], port: Number(node.split(":")[1]) }));

exports.serve = async (operation) => {
  for await (const number of createInterface({ input: process.stdin })) {
    try {
      await operation(number);
      console.log(`ok ${number}`);
    } catch (error) {
      console.log(`error ${number} ${error}`);
    }
  }
};
