// Uses Confluent's JavaScript serializers without a Kafka client. Arguments: PACKAGE REGISTRY TOPIC
import { createRequire } from 'node:module';

const [directory, url, topic] = process.argv.slice(2);
const { AvroDeserializer, AvroSerializer, JsonDeserializer, JsonSerializer, SchemaRegistryClient, SerdeType } =
  createRequire(import.meta.url)(directory);
const registry = new SchemaRegistryClient({ baseURLs: [url] });

const avro = { type: 'record', name: 'Place', fields: [{ name: 'city', type: 'string' }] };
await registry.register(`${topic}-value`, { schemaType: 'AVRO', schema: JSON.stringify(avro) });
const json = { type: 'object', properties: { city: { type: 'string' } } };
await registry.register(`${topic}-json-value`, { schemaType: 'JSON', schema: JSON.stringify(json) });

const latest = { useLatestVersion: true };
const read = [];
for (const [name, Serializer, Deserializer] of [
  [topic, AvroSerializer, AvroDeserializer],
  [`${topic}-json`, JsonSerializer, JsonDeserializer],
]) {
  const bytes = await new Serializer(registry, SerdeType.VALUE, latest).serialize(name, { city: 'Oslo' });
  read.push(await new Deserializer(registry, SerdeType.VALUE, {}).deserialize(name, bytes));
}
console.log(JSON.stringify(read));
