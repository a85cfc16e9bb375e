/** A one-node cluster per test, and shorthands for requests to its registry. */

import { onTestFinished } from 'vitest';
import { startCluster, type TestCluster } from '../../../src/testing/index.ts';

export interface Rest {
  readonly cluster: TestCluster;
  readonly url: string;
  /** Sends `METHOD /path`. Returns the body, or the error code of a rejection. */
  ask(request: string, body?: object): Promise<unknown>;
  /** Returns the id, or the error code of a rejection. */
  register(subject: string, schema: string, more?: object): Promise<unknown>;
  /** Appends a record to `_schemas` as another registry or an earlier release wrote it. */
  store(key: object, value: object): Promise<void>;
}

export async function startRegistry(registry: { workMax?: number } = {}): Promise<Rest> {
  const cluster = await startCluster({ nodes: 1, config: { registry } });
  onTestFinished(() => cluster.stop());
  const url = `${cluster.node(1).url.replace('ws:', 'http:')}/registry`;
  const ask: Rest['ask'] = async (request, body) => {
    const [method = '', path = ''] = request.split(' ');
    const headers = { 'confluent-accept-unknown-properties': 'true' };
    const response = await fetch(url + path, {
      method,
      headers,
      ...(body && { body: JSON.stringify(body) }),
    });
    const json = await response.json();
    return response.ok ? json : (json as { error_code: number }).error_code;
  };
  return {
    cluster,
    url,
    ask,
    async register(subject, schema, more) {
      const result = await ask(`POST /subjects/${subject}/versions`, { schema, ...more });
      return typeof result === 'number' ? result : (result as { id: number }).id;
    },
    async store(key, value) {
      await using client = cluster.client();
      const configs = { 'cleanup.policy': 'compact' };
      await client.admin().createTopic({ name: '_schemas', partitions: 1, configs, ifNotExists: true });
      await client
        .producer()
        .send({ topic: '_schemas', key: JSON.stringify(key), value: JSON.stringify(value) });
      // A lookup that fails makes the registry read to the end of the topic.
      await ask('GET /subjects/none/versions');
    },
  };
}

/** Builds an Avro record schema. Each field is either a full definition or the name of a string field. */
export const record = (name: string, ...fields: (string | object)[]): string =>
  JSON.stringify({
    type: 'record',
    name,
    fields: fields.map((field) => (typeof field === 'string' ? { name: field, type: 'string' } : field)),
  });

export const referring = (name: string, subject: string, version = 1) => ({
  references: [{ name, subject, version }],
});
