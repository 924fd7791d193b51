// The producer of go/default_producer.go, implemented with kafkajs and with @platformatic/kafka.
"use strict";

const readline = require("node:readline");
const { Kafka, logLevel } = require("kafkajs");
const { given, say, fail, importPlatformatic } = require("./program.js");

const { topic } = given;
const brokers = given.bootstrap.split(",");

async function startKafkajs() {
  // Its log would mix with the events.
  const producer = new Kafka({ brokers, logLevel: logLevel.NOTHING }).producer();
  await producer.connect();
  return (value) => producer.send({ topic, messages: [{ key: value, value }] });
}

async function startPlatformatic() {
  const { Producer } = await importPlatformatic();
  const producer = new Producer({ clientId: given.client, bootstrapBrokers: brokers });
  return (value) => producer.send({ messages: [{ topic, key: value, value }] });
}

async function main() {
  const send = await { kafkajs: startKafkajs, "@platformatic/kafka": startPlatformatic }[given.library]();
  for await (const value of readline.createInterface({ input: process.stdin })) {
    send(Buffer.from(value)).then(
      () => say({ event: "delivered", value }),
      (error) => say({ event: "failed", value, message: String(error) }),
    );
  }
  process.exit(0);
}

main().catch(fail);
