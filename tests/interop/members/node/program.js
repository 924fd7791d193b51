// Argument parsing, event output and client setup shared by the Node.js programs.
"use strict";

const { readFileSync } = require("node:fs");
const { Kafka, logLevel } = require("kafkajs");

const given = Object.fromEntries(
  process.argv.slice(2).map((argument) => {
    const at = argument.indexOf("=");
    return [argument.slice(0, at), argument.slice(at + 1)];
  }),
);

function say(event) {
  process.stdout.write(JSON.stringify(event) + "\n");
}

function fail(error) {
  say({ event: "error", message: String(error && error.stack) });
  process.exit(1);
}

let isLeaving = false;

function leaveOnSigterm(leave) {
  process.on("SIGTERM", () => {
    isLeaving = true;
    leave().then(() => process.exit(0), fail);
  });
}

// Closing a consumer can fail its loop, which must not end the process before it has left the group.
function failUnlessLeaving(error) {
  if (!isLeaving) fail(error);
}

function importPlatformatic() {
  // Unlike `require`, `import` ignores NODE_PATH.
  return import(require.resolve("@platformatic/kafka"));
}

const own = given.certificate && readFileSync(given.certificate);

const kafka = new Kafka({
  brokers: given.bootstrap.split(","),
  clientId: given.client,
  ssl: given.ca && { ca: readFileSync(given.ca), cert: own, key: own },
  sasl: given.mechanism && {
    mechanism: given.mechanism,
    username: given.user,
    password: given.password,
    oauthBearerProvider: async () => ({ value: given.password }),
  },
  logLevel: logLevel.NOTHING,
  // Without more retries, the consumer stops after five attempts while a broker restarts.
  retry: { retries: 100, maxRetryTime: 1000 },
});

module.exports = { given, say, fail, kafka, importPlatformatic, leaveOnSigterm, failUnlessLeaving };
