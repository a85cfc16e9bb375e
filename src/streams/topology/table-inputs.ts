/** Relates the rows of each table that is read from a topic to the keys of that topic. */

import { decodeState } from '../state/codec.ts';
import { INTERNAL_IDS, idOfToken, keyFrom, SHAPE_ID } from '../state/keys.ts';
import { textOf, unpackState } from '../state/packing.ts';
import type { Node, Source } from './node.ts';
import type { StoreSpec, TableInput } from './types.ts';

/** The record key of a captured row, or null if that is the row's ID. See `operators/claimed-rows.ts`. */
type Origin = string | null;
type StoredRow = [timestamp: number, value: unknown, claims?: [origins: Origin[], older: [Origin][]]];

/** @param start The source node of a table. No branch lies between it and the node that stores the rows. */
export function tableInputOf(nodes: readonly Node[], start: Node): TableInput {
  const source = start.source as Source;
  let repartitionTopic: string | undefined;
  let node = start;
  while (node.label !== 'table') {
    const from = node;
    repartitionTopic ??= from.sink?.topic;
    node = nodes.find((next) =>
      from.sink ? next.source?.topic === from.sink.topic : next.inputs[0]?.node === from,
    ) as Node;
  }
  const { name, signature, changelog } = node.store as StoreSpec;
  const isCaptured = signature.startsWith('captured table');
  const hasTextKeys = isCaptured || repartitionTopic === undefined;
  const keyOfId = (id: string): string => (hasTextKeys ? (keyFrom(id) as string) : id);
  return {
    name,
    topic: source.topic,
    changelog: changelog.name,
    repartitionTopic,
    hasTextKeys,
    prepare: (record) => (hasTextKeys ? undefined : source.prepare({ ...record, value: null })),
    keyOf(record) {
      try {
        const { key } = source.decode({ ...record, value: null, timestamp: 0 });
        return key === null ? undefined : keyOfId(idOfToken(key));
      } catch {
        // The table has no row for a key that it cannot decode.
        return undefined;
      }
    },
    changeOf({ key, value, timestamp }) {
      if (key === null) return undefined;
      const [origin, row] =
        isCaptured && value ? (decodeState(unpackState(value)) as [Origin, unknown]) : [null, value];
      return [keyOfId(origin ?? textOf(key)), row === null ? null : timestamp];
    },
    keysOfRow(id, value, isWanted) {
      if (id === SHAPE_ID || id.startsWith(INTERNAL_IDS.from)) return [];
      if (!isCaptured && !isWanted(keyOfId(id))) return [];
      const [timestamp, , claims] = decodeState(unpackState(value)) as StoredRow;
      const origins = isCaptured && claims ? [...claims[0], ...claims[1].map(([origin]) => origin)] : [null];
      return origins
        .map((origin) => keyOfId(origin ?? id))
        .filter(isWanted)
        .map((key) => [key, timestamp]);
    },
  };
}
