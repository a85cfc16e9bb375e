import { FEATURE_LEVEL } from '../../../protocol/feature-levels.ts';
import { int64, struct, uuid } from '../../../protocol/schema.ts';
import { type FieldsOf, type RecordIn, section } from '../section.ts';

const records = {
  ProducerIds: { id: 7, fields: struct({ nextProducerId: int64() }) },
  /** From its first occurrence, producer ids belong to principals (`security/producer-ids.ts`). */
  ProducerIdOwnership: {
    id: 97,
    since: FEATURE_LEVEL.producerIdOwners,
    fields: struct({
      /** The key of the hash that yields the stored ids of key-scoped writers. It must not be logged. */
      secret: uuid(),
      /** Lower ids were issued before ids had owners, by this cluster or by one that it replaces. */
      unownedBelow: int64(),
      nextServiceSerial: int64(),
      /** Key-scoped writers have their own serial numbers, so that they cannot make those of services wrap around. */
      nextEndUserSerial: int64(),
    }),
  },
};

export interface ProducerIdsState {
  readonly nextProducerId: number;
  readonly producerIdOwnership: FieldsOf<typeof records, 'ProducerIdOwnership'> | null;
}

/** The counters from which producer ids are allocated. */
export const producerIds = section({
  empty: { nextProducerId: 0, producerIdOwnership: null } as ProducerIdsState,
  records,
  apply: {
    ProducerIds: (_, { nextProducerId }) => ({ nextProducerId }),
    ProducerIdOwnership: (_, { secret, unownedBelow, nextServiceSerial, nextEndUserSerial }) => ({
      producerIdOwnership: { secret, unownedBelow, nextServiceSerial, nextEndUserSerial },
    }),
  },
  *recordsOf({ nextProducerId, producerIdOwnership }): Iterable<RecordIn<typeof records>> {
    yield { type: 'ProducerIds', nextProducerId };
    if (producerIdOwnership) yield { type: 'ProducerIdOwnership', ...producerIdOwnership };
  },
});

const IDS_PER_MS = 1024;
/**
 * The latest wall-clock time (in the year 2109) from which producer ids are derived. A later clock reading is
 * capped, so that the time multiplied by `IDS_PER_MS` stays a safe JavaScript integer.
 */
const WALL_MS_MAX = 2 ** 42;

/**
 * Returns the next producer id: the stored counter, or an id derived from the current time if that is higher.
 * In a restored or recreated cluster, the counter alone could reissue ids that running producers still use.
 * Records from two producers with the same id would be dropped as duplicates.
 */
export function nextProducerIdAt(
  { nextProducerId }: { readonly nextProducerId: number },
  wallMs: number,
): number {
  return Math.max(nextProducerId, Math.floor(Math.min(wallMs, WALL_MS_MAX)) * IDS_PER_MS);
}
