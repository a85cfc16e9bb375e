/** The steps before and after a stateful operator, which convert keys between tokens and IDs. See `state/keys.ts`. */

import { encodeState } from '../state/codec.ts';
import { type KeyTypes, SHAPE_ID, textOfId } from '../state/keys.ts';
import type { Operator } from '../topology/node.ts';

/**
 * Also converts an undefined value to null, which is the only missing value that stateful operators know.
 * @param storeName The store that remembers the types, for results that follow a restart without a new record
 */
export function toIds(types: KeyTypes | undefined, storeName?: string): Operator {
  return (context, emit) => {
    if (!types) return [(key, value, timestamp) => emit(key, value ?? null, timestamp)];
    let hasRecords = false;
    if (storeName !== undefined) {
      const store = context.store(storeName);
      let saved = store.get(SHAPE_ID)?.[1] ?? null;
      types.loadShape(saved);
      context.on({
        save() {
          if (!hasRecords || encodeState(types.shape) === encodeState(saved)) return;
          saved = types.shape ?? null;
          store.set(SHAPE_ID, saved === null ? null : [0, saved]);
        },
      });
    }
    return [
      (key, value, timestamp) => {
        hasRecords = true;
        emit(key === null ? null : types.learnId(key), value ?? null, timestamp);
      },
    ];
  };
}

export const toTokens =
  (types: KeyTypes): Operator =>
  (_, emit) => [(id, value, timestamp, old) => emit(types.restoreToken(id), value, timestamp, old)];

/** Restores the key in the value of a window. The key of its record stays text. */
export const toWindowTokens =
  (types: KeyTypes): Operator =>
  (_, emit) => [
    (id, value, timestamp) => {
      const result = value as { key: string } | null;
      const key = result && types.restoreKey(result.key);
      emit(textOfId(id as string), result && key !== result.key ? { ...result, key } : result, timestamp);
    },
  ];
