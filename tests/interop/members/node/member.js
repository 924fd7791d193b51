// The consumer group member of go/main.go, implemented with kafkajs.
//
// kafkajs does not support group.instance.id, so its members are never static.
"use strict";

const readline = require("node:readline");
const { given, say, fail, kafka } = require("./program.js");

const consumer = kafka.consumer({
  groupId: given.group,
  sessionTimeout: Number(given.session_ms),
  heartbeatInterval: Number(given.heartbeat_ms),
  readUncommitted: false,
  maxWaitTimeInMs: 200,
});

// The next offset of each partition that has been read but not yet committed.
const positions = new Map();

async function commit() {
  const offsets = [...positions].map(([partition, offset]) => ({
    topic: given.topic,
    partition,
    offset: String(offset),
  }));
  positions.clear();
  try {
    if (offsets.length > 0) await consumer.commitOffsets(offsets);
    say({ event: "committed" });
  } catch (error) {
    say({ event: "refused", message: error.message });
  }
}

async function leave() {
  await consumer.disconnect();
  say({ event: "left" });
}

async function main() {
  consumer.on(consumer.events.GROUP_JOIN, ({ payload }) => {
    say({ event: "owns", partitions: payload.memberAssignment[given.topic] || [] });
  });
  consumer.on(consumer.events.REBALANCING, () => {
    positions.clear();
    say({ event: "owns", partitions: [] });
  });
  await consumer.connect();
  await consumer.subscribe({ topics: [given.topic], fromBeginning: true });
  await consumer.run({
    autoCommit: false,
    eachMessage: async ({ partition, message }) => {
      const offset = Number(message.offset);
      positions.set(partition, offset + 1);
      say({ event: "record", partition, offset, value: message.value.toString() });
    },
  });
  for await (const command of readline.createInterface({ input: process.stdin })) {
    if (command === "commit") await commit();
    if (command === "leave") break;
  }
  await leave();
  // After a restart of the broker kafkajs leaves something behind that keeps the process alive.
  process.stdout.write("", () => process.exit(0));
}

main().catch(fail);
