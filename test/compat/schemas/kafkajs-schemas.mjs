// Round-trips a value with kafkajs and its registry client. Arguments: PACKAGE BOOTSTRAP REGISTRY TOPIC
import { createRequire } from 'node:module';
import { Kafka, logLevel } from 'kafkajs';

const [directory, bootstrap, host, topic] = process.argv.slice(2);
const { SchemaRegistry, SchemaType } = createRequire(import.meta.url)(directory);
const registry = new SchemaRegistry({ host });
const kafka = new Kafka({ brokers: bootstrap.split(','), logLevel: logLevel.NOTHING });

const fields = [{ name: 'city', type: 'string' }];
const schema = JSON.stringify({ type: 'record', name: 'Place', namespace: 'test', fields });
const { id } = await registry.register({ type: SchemaType.AVRO, schema }, { subject: `${topic}-value` });
const producer = kafka.producer();
await producer.connect();
await producer.send({ topic, messages: [{ value: await registry.encode(id, { city: 'Turin' }) }] });
await producer.disconnect();

const consumer = kafka.consumer({ groupId: 'kafkajs', maxWaitTimeInMs: 100 });
await consumer.connect();
await consumer.subscribe({ topic, fromBeginning: true });
await consumer.run({
  eachMessage: async ({ message }) => {
    const { city } = await registry.decode(message.value);
    console.log(JSON.stringify({ id, city }));
    process.exit(0);
  },
});
