// The producers of go/producer_pool.go, implemented with kafkajs.
"use strict";

const readline = require("node:readline");
const { Kafka, Partitioners, logLevel } = require("kafkajs");
const { given, say } = require("./program.js");

class PooledProducer {
  /** For each send, a promise of its error or of null. */
  sent = [];

  async open(name, kind) {
    this.name = name;
    const kafka = new Kafka({
      brokers: [given.bootstrap],
      clientId: name,
      requestTimeout: 3000,
      connectionTimeout: 10000,
      logLevel: logLevel.NOTHING,
    });
    this.producer = kafka.producer({
      idempotent: true,
      maxInFlightRequests: 1,
      retry: { maxRetryTime: 400 }, // The end of its five retries stands in for a delivery timeout.
      createPartitioner: Partitioners.DefaultPartitioner,
      ...(kind === "plain" ? {} : { transactionalId: name, transactionTimeout: 30000 }),
    });
    await this.producer.connect();
  }

  async begin() {
    this.sent = [];
    this.transaction = await this.producer.transaction();
  }

  send(value) {
    const sending = (this.transaction ?? this.producer).send({ topic: this.name, messages: [{ value }] });
    this.sent.push(sending.then(() => null).catch((error) => error));
  }

  async flush() {
    const error = (await Promise.all(this.sent.splice(0))).find(Boolean);
    if (error) throw error;
  }

  async offset(offset) {
    await this.flush(); // Unlike the other libraries' commits, that of kafkajs awaits no send.
    await this.transaction.sendOffsets({
      consumerGroupId: this.name,
      topics: [{ topic: given.topic, partitions: [{ partition: 0, offset }] }],
    });
  }

  commit = () => this.transaction.commit();
  abort = () => this.transaction.abort();
  close = () => this.producer.disconnect();
}

/** kafkajs never takes a new epoch, so after UNKNOWN_PRODUCER_ID only a new producer can continue. */
function advice(error) {
  return (error.cause ?? error).type === "UNKNOWN_PRODUCER_ID" ? "replace" : "abort";
}

const producers = {};

async function answer(line) {
  const [producer, command, ...words] = line.split(" ");
  try {
    await (producers[producer] ??= new PooledProducer())[command](...words);
    say({ event: "done", producer });
  } catch (error) {
    say({ event: "refused", producer, advice: advice(error), message: String(error) });
  }
}

// A stray rejection inside one producer must not end the others.
process.on("unhandledRejection", (error) => console.error(error));
readline
  .createInterface({ input: process.stdin })
  .on("line", answer)
  .on("close", () => process.exit(0));
