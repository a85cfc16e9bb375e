/**
 * Replays the requests of Confluent's Java serializers, which the tests do not install, and the examples in
 * Confluent's documentation.
 */

import { afterAll, beforeAll, expect, test } from 'vitest';
import { startCluster, type TestCluster } from '../../../src/testing/index.ts';

let cluster: TestCluster;
beforeAll(async () => {
  cluster = await startCluster({ nodes: 1 });
});
afterAll(() => cluster?.stop());

type Exchange = readonly [request: string, body: object | undefined, expected: unknown];

async function replay(headers: Record<string, string>, exchanges: readonly Exchange[]): Promise<void> {
  const url = `${cluster.node(1).url.replace('ws:', 'http:')}/registry`;
  for (const [request, body, expected] of exchanges) {
    const [method = '', path = ''] = request.split(' ');
    const sent = { method, headers, ...(body && { body: JSON.stringify(body) }) };
    const response = await fetch(url + path, sent);
    expect(await response.json(), request).toEqual(expected);
  }
}

test("the examples in Confluent's documentation get the documented responses", async () => {
  const schema = '{"type": "string"}';
  const key = { subject: 'Kafka-key', version: 1, id: 1, schema: '"string"' };
  const value = { ...key, subject: 'Kafka-value' };
  await replay({ 'content-type': 'application/vnd.schemaregistry.v1+json' }, [
    ['POST /subjects/Kafka-key/versions', { schema }, { id: 1 }],
    ['POST /subjects/Kafka-value/versions', { schema }, { id: 1 }],
    ['GET /subjects', undefined, ['Kafka-key', 'Kafka-value']],
    [
      'GET /schemas/ids/1/versions',
      undefined,
      [key, value].map(({ subject, version }) => ({ subject, version })),
    ],
    ['GET /schemas/types', undefined, ['JSON', 'PROTOBUF', 'AVRO']],
    ['GET /schemas/ids/1', undefined, { schema: '"string"' }],
    ['GET /subjects/Kafka-value/versions', undefined, [1]],
    ['GET /subjects/Kafka-value/versions/1', undefined, value],
    ['DELETE /subjects/Kafka-value/versions/1', undefined, 1],
    ['POST /subjects/Kafka-value/versions', { schema }, { id: 1 }],
    ['DELETE /subjects/Kafka-value/versions/latest', undefined, 2],
    ['POST /subjects/Kafka-value/versions', { schema }, { id: 1 }],
    ['GET /subjects/Kafka-value/versions/latest', undefined, { ...value, version: 3 }],
    ['POST /subjects/Kafka-key', { schema }, key],
    ['POST /compatibility/subjects/Kafka-value/versions/latest', { schema }, { is_compatible: true }],
    ['GET /config', undefined, { compatibilityLevel: 'BACKWARD' }],
    ['PUT /config', { compatibility: 'NONE' }, { compatibility: 'NONE' }],
    ['PUT /config/Kafka-value', { compatibility: 'BACKWARD' }, { compatibility: 'BACKWARD' }],
    ['DELETE /subjects/Kafka-value', undefined, [3]],
    ['DELETE /config', undefined, { compatibilityLevel: 'NONE' }],
  ]);
});

test('the serializers of Java register, look up and load schemas, those that a Protobuf file imports as well', async () => {
  const other = 'syntax = "proto3";\npackage com.acme;\n\nmessage Other {\n  int32 id = 1;\n}\n';
  const order = `syntax = "proto3";\npackage com.acme;\n\nimport "other.proto";\n\nmessage Order {\n  Other other = 1;\n}\n`;
  const references = [{ name: 'other.proto', subject: 'other.proto', version: 1 }];
  const schemaType = 'PROTOBUF';
  const sent = { schemaType, references, schema: order };
  const guid = expect.stringMatching(/^[\da-f-]{36}$/);
  const registered = { subject: 't1-value', version: 1, id: 3, guid, ...sent };
  const headers = {
    'content-type': 'application/vnd.schemaregistry.v1+json, application/json; q=0.5',
    accept:
      'application/vnd.schemaregistry.v1+json, application/vnd.schemaregistry+json; q=0.9, application/json; q=0.5',
    'confluent-accept-unknown-properties': 'true',
  };
  await replay(headers, [
    [
      'POST /subjects/other.proto/versions?normalize=false',
      { schemaType, schema: other, references: [], metadata: null, ruleSet: null },
      { subject: 'other.proto', version: 1, id: 2, guid, schemaType, schema: other },
    ],
    [
      'POST /subjects/other.proto?normalize=false&deleted=true',
      { schemaType, schema: other },
      expect.objectContaining({ version: 1 }),
    ],
    ['POST /subjects/t1-value/versions?normalize=false', sent, registered],
    ['POST /subjects/t1-value?normalize=false&deleted=false', sent, registered],
    [
      'GET /schemas/ids/3?fetchMaxId=false&subject=t1-value',
      undefined,
      { subject: 't1-value', version: 1, guid, ...sent },
    ],
    ['GET /subjects/other.proto/versions/1?deleted=true', undefined, expect.objectContaining({ id: 2 })],
    ['GET /subjects/other.proto/versions/1/referencedby?deleted=false', undefined, [3]],
    ['GET /schemas/ids/3/subjects?deleted=true', undefined, ['t1-value']],
    [
      'POST /compatibility/subjects/t1-value/versions/?normalize=false&verbose=true',
      sent,
      { is_compatible: true, messages: [] },
    ],
    ['GET /config/t1-value?defaultToGlobal=true', undefined, { compatibilityLevel: 'BACKWARD' }],
    ['GET /mode/t1-value?defaultToGlobal=true', undefined, { mode: 'READWRITE' }],
    ['GET /subjects?deleted=false&subjectPrefix=t1', undefined, ['t1-value']],
  ]);
});

test('a schema is found by its GUID, which is returned only to clients that accept unknown properties', async () => {
  const url = `${cluster.node(1).url.replace('ws:', 'http:')}/registry`;
  const headers = { 'confluent-accept-unknown-properties': 'true' };
  const { guid } = (await (await fetch(`${url}/schemas/ids/1`, { headers })).json()) as { guid: string };
  await replay({}, [
    [`GET /schemas/guids/${guid}`, undefined, { schema: '"string"' }],
    [`GET /schemas/guids/${guid}/ids`, undefined, [{ context: '.', id: 1 }]],
    ['GET /schemas/guids/0', undefined, { error_code: 40403, message: 'Schema 0 not found' }],
  ]);
});
