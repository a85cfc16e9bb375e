/** Sends the rows of a table to other tasks. An exit remembers what it has sent, and retracts exactly that. */

import { TopologyError } from '../errors.ts';
import { copy, encodeState } from '../state/codec.ts';
import { digestOfValue } from '../state/digest.ts';
import { INTERNAL_IDS, idOfToken } from '../state/keys.ts';
import type { Operator } from '../topology/node.ts';
import { computeRow } from './tables.ts';

/** The token of the key to which a row goes, and what is sent there. The payload is not null. */
type Sent = readonly [token: string, payload: unknown];
/** With a digest, the payload is only a reference to what was sent. */
type Remembered = readonly [...Sent, digest?: string];

/** Returns null for a row that goes nowhere. */
export type RowRoute = (value: unknown, id: string, partition: number) => Sent | null;

export interface ExitRoutes {
  readonly route: RowRoute;
  /**
   * A route whose receiver keeps the payload, and needs only a reference to retract it. The exit then holds no copy of
   * its table. Earlier releases cannot read that, so a store that one of them has created keeps the other route.
   */
  readonly byReference?: { readonly route: RowRoute; referenceOf(payload: unknown): unknown };
}

const DEFINITION_ID = `${INTERNAL_IDS.from}definition`;

/** Emits `[added, removed]` pairs. A change under one key is one record, so it gives one result (KIP-904). */
export function exit(name: string, signature: string, routes: ExitRoutes): Operator {
  return (context, emit) => {
    const definitions = context.store<string>(name);
    const newest = routes.byReference ? `${signature} by reference` : signature;
    const definition = definitions.get(DEFINITION_ID)?.[1];
    // Commits do not list a store that was removed for a while, so they cannot reveal this.
    if (![undefined, signature, newest].includes(definition))
      throw new TopologyError(
        `the store "${name}" was written for ${definition}, not for ${signature}; give its operator a new name`,
      );
    if (definition === undefined) definitions.set(DEFINITION_ID, [0, newest]);
    const byReference = definition === signature ? undefined : routes.byReference;
    const { route } = byReference ?? routes;
    const store = context.store<Remembered>(name);
    const { partition } = context.host;
    return [
      (key, value, timestamp) => {
        const id = key as string;
        const before = store.get(id)?.[1] ?? null;
        const after =
          value === null
            ? null
            : computeRow(context, id, value, timestamp, () => copy(route(value, id, partition)));
        const remembered: Remembered | null =
          after && byReference
            ? [after[0], byReference.referenceOf(after[1]), digestOfValue(after[1])]
            : after;
        if (before === null ? after === null : encodeState(before) === encodeState(remembered)) return;
        store.set(id, remembered && [timestamp, remembered]);
        const stays = before !== null && after !== null && idOfToken(before[0]) === idOfToken(after[0]);
        if (before && !stays) emit(before[0], [null, before[1]], timestamp);
        if (after) emit(after[0], [after[1], stays ? before[1] : null], timestamp);
      },
    ];
  };
}
