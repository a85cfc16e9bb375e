/** Odradek's own client, over WebSockets. */
export async function open(directory, bootstrap) {
  const { Odradek, bytes } = await import(`${directory}/dist/client/node.js`);
  const client = new Odradek({ bootstrap: bootstrap.join(',') });
  const producer = client.producer();
  return {
    produce: (topic, values) => producer.sendMany(values.map((value) => ({ topic, value }))),
    send: (topic, key, value) => producer.send({ topic, key, value }),
    consume: async (topic, group, onValues) => {
      const consumer = client.consumer({ group: `${topic}-${group}`, autoOffsetReset: 'earliest', value: bytes });
      consumer.subscribe(topic);
      for (;;) {
        const records = await consumer.poll(1000);
        if (records.length > 0) onValues(records.map(({ value }) => Buffer.from(value.buffer, value.byteOffset)));
      }
    },
  };
}
