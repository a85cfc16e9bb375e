/** Builds sink records for tests that call a store directly. */

import { Decoder, READERS } from '../../../src/connectors/sinks/decoding.ts';
import type { SinkRecord } from '../../../src/connectors/sinks/store.ts';

type Form = keyof typeof READERS;
type Content = string | Uint8Array | null;

interface Given extends Partial<Omit<SinkRecord['source'], 'key' | 'value'>> {
  readonly key?: Content;
  readonly value: Content;
}

interface Forms {
  readonly keys?: Form;
  readonly values?: Form;
  readonly unwrap?: 'debezium';
}

const bytesOf = (given: Content): Uint8Array | null =>
  typeof given === 'string' ? Buffer.from(given) : given;

export function sinkRecord(
  { key = null, value, ...rest }: Given,
  { keys = 'text', values = 'json', unwrap }: Forms = {},
): SinkRecord {
  const defaults = { topic: 'orders', partition: 0, offset: 0, timestamp: 0, headers: [], leaderEpoch: 0 };
  const source = { ...defaults, ...rest, key: bytesOf(key), value: bytesOf(value) };
  const record = new Decoder(READERS[keys], READERS[values], unwrap, true).decodeLoaded(source);
  if ('reason' in record) throw new Error(record.reason);
  return record;
}
