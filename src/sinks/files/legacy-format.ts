import type { SinkRecord } from '../store.ts';
import type { Content, Format } from './format.ts';
import { LegacyValues } from './legacy-values.ts';

/** Wraps a format so that it receives Avro and Protobuf keys and values in their legacy representation. */
export async function withLegacyValues<Row>(
  format: Format<Row>,
  { keys, values, content, registry = '' }: Content & { readonly registry?: string | undefined },
): Promise<Format<Row>> {
  const writesKeys = keys === 'schema' && content === 'record';
  const ofKeys = writesKeys ? await LegacyValues.create(registry, 'key') : undefined;
  const ofValues = values === 'schema' ? await LegacyValues.create(registry, 'value') : undefined;
  if (!ofKeys && !ofValues) return format;
  return {
    async prepare(records) {
      await Promise.all([ofKeys?.prepare(records), ofValues?.prepare(records), format.prepare?.(records)]);
    },
    rowOf: (record: SinkRecord) =>
      format.rowOf({
        ...record,
        typedKey: () => (ofKeys ? ofKeys.of(record.typedKey(), record) : record.typedKey()),
        typedValue: ofValues ? ofValues.of(record.typedValue, record) : record.typedValue,
      }),
    begin: () => format.begin(),
  };
}
