/** Reads and replaces the value in the content of a tracked job, which may belong to another queue of its flow. */

import { ClientError } from '../../../core/client/errors.ts';
import { held } from '../../../core/client/producer/held-value.ts';
import { copied, type IdCheck, RecordSerializer } from '../../../core/client/producer/record-serializer.ts';
import { bytes, forClient, json, type Serde } from '../../../core/client/serde.ts';
import { asError } from '../../../core/platform/as-error.ts';
import type { RecordHeader } from '../../../core/protocol/records/record-batch-builder.ts';
import type { JobContent } from '../../protocol/job-tracking.ts';
import type { QueueContext } from '../context.ts';

/** Marks a job whose value another queue's own serde has written. The queue that tracks the job sees it as bytes. */
export const SERDE_HEADER = 'odradek.job.serde';

function serdeOf<V>(owner: QueueContext<V, unknown>, queue: string, { headers }: JobContent): Serde<V> {
  if (queue === owner.name) return owner.value;
  const isJson = !headers.some(({ key }) => key === SERDE_HEADER);
  return isJson ? forClient(json<V>(), owner.cluster.runtime) : (bytes as unknown as Serde<V>);
}

export async function decodeValue<V>(
  owner: QueueContext<V, unknown>,
  queue: string,
  content: JobContent,
): Promise<V> {
  const { value, headers } = content;
  if (value === null) return null as V;
  const serde = serdeOf(owner, queue, content);
  await serde.prepareFor?.(value, queue, headers);
  return serde.deserialize(value, queue, headers);
}

/** Returns the content with another value, and the check of that value's schema id. */
export async function withValue<V>(
  owner: QueueContext<V, unknown>,
  queue: string,
  content: JobContent,
  value: V,
): Promise<JobContent & { headers: RecordHeader[]; idCheck: IdCheck | undefined }> {
  const options = { key: bytes, value: serdeOf(owner, queue, content) };
  const serializer = new RecordSerializer<Uint8Array, V>(options as never, owner.cluster.runtime);
  const kept = held(value, options.value);
  await serializer.prepare(queue);
  try {
    const record = serializer.serialize(
      { topic: queue, key: null, value: kept(), headers: content.headers },
      0,
    );
    const changed = copied({ key: content.key, value: record.value, headers: [...(record.headers ?? [])] });
    return { ...changed, idCheck: serializer.idCheck() };
  } catch (cause) {
    const message = `a job for ${queue} cannot be serialized: ${asError(cause).message}`;
    throw new ClientError('SERIALIZATION_FAILED', message, { cause });
  }
}
