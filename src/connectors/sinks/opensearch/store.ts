import type { Client } from '@opensearch-project/opensearch';
import { addTo } from '../../../core/client/grouping.ts';
import type { Logger, Meter } from '../../../core/platform/ports.ts';
import { SinkError } from '../errors.ts';
import { SINK_METRICS } from '../metrics.ts';
import type { CopiedTopic, RejectedRecord, SinkPartition, SinkRecord, Store, Written } from '../store.ts';
import { UnmatchedDeletes } from '../unmatched-deletes.ts';
import { Bulk } from './bulk.ts';
import { HAS_TIME, indexOf, type Operation, operationOf, type Target } from './operations.ts';
import { failureOf, isConflict, statusOf, verdictOf } from './responses.ts';

/** The maximum number of hits that one search returns. */
const FOUND_MAX = 10_000;

interface Settings extends Target {
  readonly batchRecords: number;
  readonly from: 'earliest' | 'latest';
  readonly shardWaitMs?: number | undefined;
}

interface Ports {
  readonly client: Client;
  readonly logger: Logger;
  readonly meter: Meter;
}

/**
 * Writes records to OpenSearch. Document ids are deterministic, so a redelivered record creates no duplicate.
 */
export class OpenSearchStore implements Store {
  readonly forwardsJson = true;
  readonly appliesTombstones: boolean;
  readonly #ports: Ports;
  readonly #bulk: Bulk;
  readonly #unmatched: UnmatchedDeletes;
  readonly #target: Target;
  readonly #batchRecords: number;
  /** For each partition, the offsets in the current batch that are already written. A retry skips them. */
  readonly #written = new Map<string, Set<number>>();
  /**
   * For each partition, the number of consecutive records that `#findWritten` searched for in the data stream
   * and did not find. Once this reaches `batchRecords`, the sink is past any redelivered records and stops
   * searching.
   */
  readonly #new = new Map<string, number>();
  readonly #startsAtLatest: boolean;
  /** The topics whose index must exist, because the group has written to it. */
  readonly #indexed = new Set<string>();
  readonly #reconciled = new Set<string>();
  /** False for indexes with a time in their name, which are meant to expire, and if the user may not look for an index. */
  #checksIndex: boolean;

  constructor(ports: Ports, { batchRecords, from, shardWaitMs, ...target }: Settings) {
    this.appliesTombstones = target.mode === 'upsert';
    this.#ports = ports;
    this.#bulk = new Bulk(ports.client, shardWaitMs);
    this.#unmatched = new UnmatchedDeletes(
      ports.logger,
      ports.meter,
      'check that the documents were written with the same keys and valueTypes settings',
    );
    this.#target = target;
    this.#batchRecords = batchRecords;
    this.#startsAtLatest = from === 'latest';
    this.#checksIndex = !HAS_TIME.test(target.index);
  }

  async checkAvailable(): Promise<void> {
    try {
      await this.#ports.client.info();
    } catch (error) {
      // Ignore 403 and 404: a write-only user may not read cluster info, and OpenSearch Serverless lacks this
      // endpoint.
      if (![403, 404].includes(statusOf(error) ?? 0)) throw failureOf(error);
    }
  }

  async reconcile({ topic, hasProgress, wasWritten }: CopiedTopic): Promise<never[]> {
    // A sink with `from: latest` does not promise earlier records.
    if (wasWritten && !this.#startsAtLatest) this.#indexed.add(topic);
    const isFirst = !this.#reconciled.has(topic);
    if (this.#indexed.has(topic)) await this.#checkIndex(topic);
    else if (isFirst && hasProgress && !this.#startsAtLatest && (await this.#isMissing(topic)))
      this.#ports.logger.warn(
        { topic, index: indexOf(this.#target.index, topic, '') },
        'The index does not exist, although the group has already read records. If they were written, and you want them again, give the sink a new group, or a new name in a declaration',
      );
    this.#reconciled.add(topic);
    return [];
  }

  hasWritten(topic: string): boolean {
    return this.#indexed.has(topic);
  }

  async write(partition: SinkPartition, records: readonly SinkRecord[]): Promise<Written> {
    await this.#target.documents.prepare(records);
    const key = keyOf(partition);
    const written = this.#written.get(key) ?? new Set();
    this.#written.set(key, written);
    const rejected: RejectedRecord[] = [];
    const operations: Operation[] = [];
    for (const record of records) {
      const operation = written.has(record.offset) ? undefined : operationOf(record, partition, this.#target);
      if (!operation) continue;
      if ('reason' in operation) rejected.push(operation);
      else operations.push(operation);
    }
    if (operations.length > 0) await this.#checkIndex(partition.topic);
    if (this.#target.mode === 'stream') await this.#findWritten(key, operations, written);

    const failed = new Map<Operation, Error>();
    const conflicts = new Map<Operation, string | undefined>();
    const applied: Operation[] = [];
    const unmatched: SinkRecord[] = [];
    const rest = operations.filter(({ record }) => !written.has(record.offset));
    await this.#bulk.send(rest, (operation, result) => {
      const verdict = result instanceof Error ? result : verdictOf(result);
      if (verdict === undefined && !(result instanceof Error) && result.status === 404)
        unmatched.push(operation.record);
      if (verdict instanceof Error) failed.set(operation, verdict);
      else if (verdict !== undefined) rejected.push({ source: operation.record.source, reason: verdict });
      else if (result instanceof Error || !isConflict(result)) applied.push(operation);
      else conflicts.set(operation, result.error?.reason);
    });
    if (applied.length > unmatched.length) this.#indexed.add(partition.topic);
    const superseded = supersededAmong([...failed.keys(), ...conflicts.keys()], applied);
    for (const { record } of [...applied, ...conflicts.keys(), ...superseded]) written.add(record.offset);
    for (const operation of superseded) {
      failed.delete(operation);
      conflicts.delete(operation);
    }
    // Report version conflicts only in upsert mode. In insert and stream mode, a conflict just means that the
    // same record was already written.
    if (this.#target.mode === 'upsert') this.#report(conflicts);
    if (this.#target.mode === 'upsert')
      this.#unmatched.report(records, withoutOvertakers(unmatched, operations));
    const failures = [...failed.values()];
    const [failure] = failures;
    if (failure) {
      this.#new.delete(key);
      throw (
        failures.find((error) => error instanceof SinkError) ??
        new Error(`${failures.length} documents were not written: ${failure.message}`)
      );
    }
    this.#written.delete(key);
    rejected.sort((one, other) => one.source.offset - other.source.offset);
    return { stored: (records.at(-1)?.offset ?? -1) + 1, rejected };
  }

  async drop(partition: SinkPartition): Promise<void> {
    this.#written.delete(keyOf(partition));
    this.#new.delete(keyOf(partition));
  }

  close(): Promise<void> {
    return this.#ports.client.close();
  }

  /**
   * A write would create a missing index, and so hide that the earlier documents are gone. The store has no positions
   * through which the processes of a group could agree to start again.
   * @throws SinkError if the index is gone
   */
  async #checkIndex(topic: string): Promise<void> {
    if (!this.#indexed.has(topic) || !(await this.#isMissing(topic))) return;
    throw new SinkError(
      'STORE_REFUSES',
      `the index ${indexOf(this.#target.index, topic, '')} does not exist, but the group has already written records of ${topic}. To copy them again, give the sink a new group, or a new name in a declaration. To continue without them, create the index`,
    );
  }

  async #isMissing(topic: string): Promise<boolean> {
    if (!this.#checksIndex) return false;
    const index = indexOf(this.#target.index, topic, '');
    try {
      return !(await this.#ports.client.indices.exists({ index })).body;
    } catch (error) {
      if (statusOf(error) !== 403) throw failureOf(error);
      if (this.#checksIndex)
        this.#ports.logger.warn(
          { index },
          'The user may not look for the index, so the sink cannot notice its loss',
        );
      this.#checksIndex = false;
      return false;
    }
  }

  #report(conflicts: ReadonlyMap<Operation, string | undefined>): void {
    const [first] = conflicts;
    if (!first) return;
    const [{ record, index, id }, reason] = first;
    const { topic, partition, offset } = record;
    this.#ports.meter.counter(SINK_METRICS.conflicts, topic).add(conflicts.size);
    this.#ports.logger.warn(
      { topic, partition, offset, index, id, records: conflicts.size, reason },
      'Records were skipped because of a version conflict. This is expected after a restart. If the topic was re-created or keys moved between partitions, write to a new index',
    );
  }

  /**
   * Searches a data stream for records that are already written. A data stream rejects a duplicate id only
   * within its newest backing index, so a record redelivered after a rollover would be stored twice. The sink
   * searches after a start or a failure, and stops once a full batch of consecutive records is not found.
   */
  async #findWritten(key: string, operations: readonly Operation[], written: Set<number>): Promise<void> {
    const known = this.#new.get(key) ?? 0;
    if (known >= this.#batchRecords) return;
    const streams = new Map<string, Operation[]>();
    for (const operation of operations) addTo(streams, operation.index, operation);
    const before = written.size;
    try {
      for (const [index, sought] of streams) {
        await this.#ports.client.indices.refresh({ index, ignore_unavailable: true });
        for (let start = 0; start < sought.length; start += FOUND_MAX) {
          const offsets = new Map(
            sought.slice(start, start + FOUND_MAX).map(({ id, record }) => [id, record.offset]),
          );
          const { body } = await this.#ports.client.search({
            index,
            ignore_unavailable: true,
            size: FOUND_MAX,
            _source: false,
            body: { query: { ids: { values: [...offsets.keys()] } } },
          });
          for (const { _id: id } of body.hits.hits) written.add(offsets.get(id ?? '') ?? -1);
        }
      }
    } catch (error) {
      throw failureOf(error);
    }
    this.#new.set(key, written.size > before ? 0 : known + operations.length);
  }
}

/**
 * Returns the operations whose document was already replaced or deleted by a later record of the batch, which
 * can happen because bulk requests run in parallel. They must not be retried: OpenSearch forgets a deleted
 * document's version after `index.gc_deletes`, so a late retry could restore the document.
 */
function supersededAmong(operations: readonly Operation[], applied: readonly Operation[]): Operation[] {
  if (operations.length === 0) return [];
  const documentOf = ({ index, id }: Operation) => `${index}/${id}`;
  const latest = new Map<string, number>();
  for (const each of applied)
    latest.set(documentOf(each), Math.max(each.record.offset, latest.get(documentOf(each)) ?? -1));
  return operations.filter((each) => each.record.offset < (latest.get(documentOf(each)) ?? -1));
}

/** Bulk requests run in parallel, so a delete can find nothing because it has overtaken its own document. */
function withoutOvertakers(deletes: readonly SinkRecord[], operations: readonly Operation[]): SinkRecord[] {
  if (deletes.length === 0) return [];
  const unmatched = new Set(deletes);
  const earlier = new Set<string>();
  return operations.flatMap(({ record, id }) => {
    const isFirst = !earlier.has(id);
    earlier.add(id);
    return isFirst && unmatched.has(record) ? [record] : [];
  });
}

const keyOf = ({ topicId, partition }: SinkPartition): string => `${topicId}/${partition}`;
