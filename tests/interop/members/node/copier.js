// The copier of go/copier.go, implemented with kafkajs and with @platformatic/kafka, without
// transactions. Those of kafkajs need the manual's recipe instead.
"use strict";

const { setTimeout: sleep } = require("node:timers/promises");
const { given, say, fail, importPlatformatic, leaveOnSigterm, failUnlessLeaving } = require("./program.js");

const { topic, output, group: groupId, client: clientId } = given;
const brokers = given.bootstrap.split(",");
const sessionTimeout = Number(given.session_ms);
const work = () => sleep(Number(given.work_ms));
const upper = (value) => Buffer.from(value.toString().toUpperCase());

// The manual writes each setting as a property of an object literal.
function settings(text) {
  return JSON.parse(`{${text.replace(/(\w+):/g, '"$1":')}}`);
}

async function copyWithKafkajs() {
  const { Kafka, logLevel } = require("kafkajs");
  const kafka = new Kafka({ brokers, clientId, logLevel: logLevel.NOTHING });
  const { fromBeginning, ...options } = settings(given.consumer);
  const producer = kafka.producer(settings(given.producer));
  const consumer = kafka.consumer({ groupId, sessionTimeout, maxWaitTimeInMs: 500, ...options });
  consumer.on(consumer.events.CRASH, ({ payload: { restart, error } }) =>
    restart ? say({ event: "restarted", message: error.message }) : fail(error),
  );
  leaveOnSigterm(consumer.disconnect);
  await producer.connect();
  await consumer.subscribe({ topic, fromBeginning });
  await consumer.run({
    eachBatch: async ({ batch: { partition, messages } }) => {
      const copies = messages.map(({ value }) => ({ partition, value: upper(value) }));
      await Promise.all([producer.send({ topic: output, messages: copies }), work()]);
    },
  });
}

async function copyWithPlatformatic() {
  const { Consumer, Producer } = await importPlatformatic();
  const common = { clientId, bootstrapBrokers: brokers };
  const producer = new Producer(common);
  const consumer = new Consumer({ ...common, groupId, sessionTimeout, maxWaitTime: 500 });
  leaveOnSigterm(() => consumer.close(true));
  const stream = await consumer.consume({ topics: [topic], ...settings(given.consumer) });
  // The loop would miss this error while it awaits a commit, which a failed stream never settles.
  stream.on("error", failUnlessLeaving);
  for await (const first of stream) {
    const batch = [first];
    while (stream.readableLength > 0) batch.push(stream.read());
    const messages = batch.map(({ partition, value }) => ({ topic: output, partition, value: upper(value) }));
    await Promise.all([producer.send({ messages, ...settings(given.producer) }), work()]);
    const lasts = new Map(batch.map((each) => [each.partition, each]));
    await Promise.all([...lasts.values()].map((each) => each.commit())).catch((error) =>
      say({ event: "refused", message: error.message }),
    );
  }
}

const copiers = { kafkajs: copyWithKafkajs, "@platformatic/kafka": copyWithPlatformatic };
copiers[given.library]().catch(failUnlessLeaving);
