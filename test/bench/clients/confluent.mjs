import { createRequire } from 'node:module';

export async function open(directory, brokers, settings) {
  const { Kafka, logLevel } = createRequire(import.meta.url)(directory).KafkaJS;
  const kafka = new Kafka({ kafkaJS: { brokers, logLevel: logLevel.NOTHING } });
  // This client lingers for 5 ms by default; the other clients do not.
  const producer = kafka.producer({ kafkaJS: { acks: -1 }, 'linger.ms': 0, ...settings?.producer });
  await producer.connect();
  return {
    produce: (topic, values) => producer.send({ topic, messages: values.map((value) => ({ value })) }),
    send: (topic, key, value) => producer.send({ topic, messages: [{ key, value }] }),
    consume: async (topic, group, onValues) => {
      const consumer = kafka.consumer({ kafkaJS: { groupId: `${topic}-${group}`, fromBeginning: true }, ...settings?.consumer });
      await consumer.connect();
      await consumer.subscribe({ topics: [topic] });
      const eachBatch = async ({ batch }) => onValues(batch.messages.map(({ value }) => value));
      await consumer.run({ eachBatch });
    },
  };
}
