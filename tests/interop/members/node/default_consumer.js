// The consumer of go/default_consumer.go, implemented with kafkajs and with @platformatic/kafka.
"use strict";

const { Kafka, logLevel } = require("kafkajs");
const { given, say, fail, importPlatformatic, leaveOnSigterm, failUnlessLeaving } = require("./program.js");

const { topic, group: groupId } = given;
const brokers = given.bootstrap.split(",");

function sayRecord(partition, { offset, value }) {
  say({ event: "record", partition, offset: Number(offset), value: value.toString() });
}

async function consumeWithKafkajs() {
  // Its log would mix with the events.
  const consumer = new Kafka({ brokers, logLevel: logLevel.NOTHING }).consumer({ groupId });
  consumer.on(consumer.events.CRASH, ({ payload: { restart, error } }) =>
    restart ? say({ event: "error", message: String(error) }) : fail(error),
  );
  leaveOnSigterm(consumer.disconnect);
  await consumer.subscribe({ topic });
  await consumer.run({ eachMessage: async ({ partition, message }) => sayRecord(partition, message) });
}

async function consumeWithPlatformatic() {
  const { Consumer } = await importPlatformatic();
  const consumer = new Consumer({ clientId: given.client, bootstrapBrokers: brokers, groupId });
  leaveOnSigterm(() => consumer.close(true));
  for await (const message of await consumer.consume({ topics: [topic] })) {
    sayRecord(message.partition, message);
  }
}

const consumers = { kafkajs: consumeWithKafkajs, "@platformatic/kafka": consumeWithPlatformatic };
consumers[given.library]().catch(failUnlessLeaving);
