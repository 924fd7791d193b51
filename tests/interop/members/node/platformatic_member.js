// A member like that of go/main.go, implemented with @platformatic/kafka. It only reads.
"use strict";

const { given, say, fail, importPlatformatic } = require("./program.js");

async function main() {
  const { Consumer, FetchIsolationLevels } = await importPlatformatic();
  const consumer = new Consumer({
    clientId: given.client,
    groupId: given.group,
    bootstrapBrokers: given.bootstrap.split(","),
    sessionTimeout: Number(given.session_ms),
    rebalanceTimeout: Number(given.session_ms),
    heartbeatInterval: Number(given.heartbeat_ms),
    maxWaitTime: 500,
  });
  const stream = await consumer.consume({
    topics: [given.topic],
    mode: "committed",
    fallbackMode: "earliest",
    autocommit: false,
    isolationLevel: FetchIsolationLevels[(given.isolation ?? "read_committed").toUpperCase()],
  });
  for await (const { partition, offset, value } of stream) {
    say({ event: "record", partition, offset: Number(offset), value: value.toString() });
  }
}

main().catch(fail);
