// What the JavaScript programs are told: see xtask/src/frameworks/secured.rs.

const { readFileSync } = require("node:fs");

const { HOST, PORT, CA_FILE, KEY, NAME } = process.env;

module.exports = { host: HOST, port: Number(PORT), ca: readFileSync(CA_FILE), password: KEY, name: NAME, way: process.argv[2] };
