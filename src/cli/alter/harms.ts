/** Decides which applications, tables and sinks a change of a topic would harm. Pure: no I/O. */

/** What a change does to the records of a topic. */
export interface Effects {
  readonly wasCompacted: boolean;
  readonly movesKeys: boolean;
  /** True if the topic is compacted and removes its tombstones, which added partitions put an end to. */
  readonly expiresTombstones: boolean;
  readonly startsCompacting: boolean;
  /** Set if retention deletes records sooner than before. A limit that is not lower than before is Infinity. */
  readonly retention: { readonly ms: number; readonly bytes: number } | undefined;
}

/** A group or application that depends on the topic. */
export interface Dependent {
  readonly kind: 'application' | 'sink' | 'group';
  readonly name: string;
  /**
   * `keyed` is a stream whose tasks hold state, so that its keys must stay in their partitions. `rigid` is a stream whose
   * client requires repartition topics to follow the partition count of their input.
   */
  readonly use: 'stream' | 'keyed' | 'rigid' | 'table' | 'changelog' | 'repartition' | 'output';
  readonly hasUnread: boolean;
  /** True if the new retention would delete records that it has not read. */
  readonly losesUnread: boolean;
}

export interface Harm {
  readonly kind: Dependent['kind'] | 'table';
  readonly name: string;
  readonly effect: string;
}

type Configs = ReadonlyMap<string, string | null>;

export function effectsOf(before: Configs, after: Configs, movesKeys: boolean): Effects {
  const has = (configs: Configs, policy: string) => configs.get('cleanup.policy')?.includes(policy) ?? false;
  const limitOf = (configs: Configs, name: string): number => {
    const limit = Number(configs.get(name) ?? -1);
    return has(configs, 'delete') && limit >= 0 ? limit : Number.POSITIVE_INFINITY;
  };
  const [ms, bytes] = ['retention.ms', 'retention.bytes'].map((name) =>
    limitOf(after, name) < limitOf(before, name) ? limitOf(after, name) : Number.POSITIVE_INFINITY,
  );
  return {
    wasCompacted: has(before, 'compact'),
    movesKeys,
    // A topic with a key index is meant for lookups, for which kept tombstones are the expected cost.
    expiresTombstones:
      has(after, 'compact') &&
      after.get('keep.tombstones') !== 'true' &&
      after.get('key.index.enable') !== 'true',
    startsCompacting: has(after, 'compact') && !has(before, 'compact'),
    retention: Number.isFinite(Math.min(ms, bytes)) ? { ms, bytes } : undefined,
  };
}

export function harmsOf(topic: string, effects: Effects, dependents: readonly Dependent[]): Harm[] {
  const { movesKeys, expiresTombstones, retention, wasCompacted, startsCompacting } = effects;
  const listed = (kind: Harm['kind'], name: string, all: (string | false | undefined)[]): Harm[] =>
    all.flatMap((effect) => (effect ? { kind, name, effect } : []));
  return [
    ...dependents.flatMap((each) =>
      listed(each.kind, each.name, [
        movesKeys && ofMovedKeys(each),
        retention && ofRetention(each),
        startsCompacting && ofCompaction(each),
      ]),
    ),
    // The tables and lookups of clients have no group, so only the cleanup policy hints at them.
    ...listed('table', topic, [
      movesKeys &&
        expiresTombstones &&
        'keys move to other partitions, and their older values stay behind. To keep deleted keys deleted, the topic gets keep.tombstones=true, so its tombstones no longer expire, not even for an erasure deadline',
      retention &&
        wasCompacted &&
        'tables and lookups lose each row that does not change within the retention',
    ]),
  ];
}

function ofMovedKeys({ kind, use }: Dependent): string | undefined {
  if (kind === 'sink')
    return 'if it keeps one row per key, an older value of a moved key can overwrite a newer one';
  if (use === 'output') return 'the old row of a moved key stays in its former partition, beside the new one';
  if (use === 'stream') return undefined;
  if (use === 'rigid')
    return 'it stops, because its repartition topics no longer match its input, unless it sets their partition counts. Kafka Streams then requires a reset. Upgrade an application of odradek/streams first';
  if (use === 'table')
    return 'it stops, and a reset alone gives wrong rows, because a moved key has records in two partitions. Write the current rows to a new topic instead, and reset the application to read that';
  return 'it stops, because keys no longer match its state. It then requires a reset, which rebuilds the state only from the records that remain. If it reads the topic as a table, it requires a new topic too';
}

function ofRetention({ use, losesUnread }: Dependent): string | undefined {
  if (use === 'changelog') return 'retention deletes parts of its state';
  if (use === 'output') return 'retention deletes the unchanged rows of its view';
  if (losesUnread) return 'retention can delete records that it has not read yet';
  if (use === 'repartition')
    return 'retention can delete records before they are processed, because their timestamps are event times';
  return use === 'table' ? 'after a reset, its table lacks the rows that retention has deleted' : undefined;
}

function ofCompaction({ use, hasUnread }: Dependent): string | undefined {
  if (use === 'repartition')
    return 'compaction drops records before they are processed, and rejects its watermarks';
  const readsEachRecord = use === 'stream' || use === 'keyed' || use === 'rigid';
  return readsEachRecord && hasUnread ? 'compaction can remove records that it has not read yet' : undefined;
}
