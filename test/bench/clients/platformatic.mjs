export async function open(directory, bootstrapBrokers) {
  const { Consumer, Producer } = await import(`${directory}/dist/index.js`);
  const producer = new Producer({ clientId: 'bench', bootstrapBrokers });
  return {
    produce: (topic, values) => producer.send({ acks: -1, messages: values.map((value) => ({ topic, value })) }),
    send: (topic, key, value) => producer.send({ acks: -1, messages: [{ topic, key: Buffer.from(key), value }] }),
    consume: async (topic, group, onValues) => {
      const consumer = new Consumer({ clientId: 'bench', groupId: `${topic}-${group}`, bootstrapBrokers });
      const stream = await consumer.consume({ topics: [topic], mode: 'earliest', maxWaitTime: 500 });
      stream.on('data', ({ value }) => onValues([value]));
    },
  };
}
