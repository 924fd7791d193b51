// The transactional producer of go/producer.go, implemented with kafkajs.
"use strict";

const readline = require("node:readline");
const { given, say, fail, kafka } = require("./program.js");

const { topic, group, client } = given;
const producer = kafka.producer({ transactionalId: client, idempotent: true, maxInFlightRequests: 1 });
let transaction;

const commands = {
  begin: async () => {
    transaction = await producer.transaction();
  },
  send: (partition, value) =>
    transaction.send({ topic, messages: [{ partition: Number(partition), value }] }),
  offset: (offset) =>
    transaction.sendOffsets({
      consumerGroupId: group,
      topics: [{ topic, partitions: [{ partition: 0, offset }] }],
    }),
  commit: () => transaction.commit(),
  abort: () => transaction.abort(),
};

async function main() {
  await producer.connect();
  for await (const line of readline.createInterface({ input: process.stdin })) {
    const [command, ...words] = line.split(" ");
    try {
      await commands[command](...words);
      say({ event: "done" });
    } catch (error) {
      say({ event: "refused", message: error.message });
    }
  }
  await producer.disconnect();
}

main().catch(fail);
