import { createRequire } from 'node:module';

export async function open(directory, brokers) {
  const { Kafka, logLevel } = createRequire(import.meta.url)(directory);
  const kafka = new Kafka({ brokers, logLevel: logLevel.NOTHING });
  const producer = kafka.producer();
  await producer.connect();
  return {
    produce: (topic, values) => producer.send({ topic, acks: -1, messages: values.map((value) => ({ value })) }),
    send: (topic, key, value) => producer.send({ topic, acks: -1, messages: [{ key, value }] }),
    consume: async (topic, group, onValues) => {
      const consumer = kafka.consumer({ groupId: `${topic}-${group}`, maxWaitTimeInMs: 500 });
      await consumer.connect();
      await consumer.subscribe({ topics: [topic], fromBeginning: true });
      const eachBatch = async ({ batch }) => onValues(batch.messages.map(({ value }) => value));
      await consumer.run({ eachBatch });
    },
  };
}
