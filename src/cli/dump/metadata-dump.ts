/**
 * `odradek metadata dump` prints the metadata snapshots and log as JSON lines. Each line has a `type`:
 * `node`, `snapshot`, `file`, `hardState`, `entry`, `reset`, `record` or `damage`. Topic ids are annotated
 * with the topic name.
 */

import type { MetadataImage } from '../../core/cluster/metadata/image.ts';
import type { MetadataRecord } from '../../core/cluster/metadata/records.ts';
import { decodeSnapshotRecords } from '../../core/cluster/metadata/snapshot.ts';
import type { WalRecord } from '../../core/cluster/raft/wal-format.ts';
import { asError } from '../../core/platform/as-error.ts';
import { HIDDEN } from '../../core/platform/text/passwords.ts';
import { USER_PREFIX } from '../../mirrors/metadata/followed-items.ts';
import { METADATA_FORMAT } from '../../node/metadata.ts';
import type { JsonLines } from './json-lines.ts';
import { imageOf, type RaftDirectory, type ReadSnapshot, type ReadWal } from './raft-directory.ts';

/** These fields are hidden in every record, because they would allow offline password guessing. */
const SCRAM_KEYS: ReadonlySet<string> = new Set(['storedKey', 'serverKey']);

export interface MetadataDumpOptions {
  /** The index of the first metadata log entry to print. */
  readonly from: number;
  readonly records: boolean;
}

export class MetadataDump {
  readonly #directory: RaftDirectory;
  readonly #image: MetadataImage;
  readonly #out: JsonLines;
  readonly #options: MetadataDumpOptions;
  /** Topic names by id, including deleted topics. */
  readonly #topics = new Map<string, string>();
  #lastIndex = 0;
  corruptions = 0;

  constructor(directory: RaftDirectory, out: JsonLines, options: MetadataDumpOptions) {
    this.#directory = directory;
    this.#out = out;
    this.#options = options;
    this.#image = imageOf(directory);
    for (const topic of this.#image.sortedTopics()) this.#topics.set(topic.id, topic.name);
  }

  async dump(): Promise<void> {
    const { snapshots, wal } = this.#directory;
    for (const snapshot of snapshots) await this.#snapshot(snapshot, snapshot === snapshots.at(-1));
    for (const [i, file] of wal.entries()) await this.#walFile(file, i === wal.length - 1);
  }

  /** Prints the header of a snapshot. Records are printed only for the newest snapshot. */
  async #snapshot({ path, index, content, problem }: ReadSnapshot, isNewest: boolean): Promise<void> {
    if (!content) {
      await this.#corruption({ type: 'damage', file: path, index, verdict: 'corrupt', reason: problem });
      return;
    }
    const { header, data } = content;
    const { crc, ...shown } = header;
    await this.#out.write({ type: 'snapshot', file: path, ...shown, crc: crc.toString(16) });
    if (!isNewest || !this.#options.records || index < this.#options.from || data.length === 0) return;
    try {
      for (const record of decodeSnapshotRecords(data, METADATA_FORMAT))
        await this.#record(record, { snapshot: index });
    } catch (error) {
      const reason = `its records cannot be read: ${asError(error).message}`;
      await this.#corruption({ type: 'damage', file: path, index, verdict: 'corrupt', reason });
    }
  }

  async #walFile({ path, sizeBytes, ranges }: ReadWal, isLast: boolean): Promise<void> {
    await this.#out.write({ type: 'file', file: path, sizeBytes });
    for (const range of ranges) {
      const { position, endPosition, records } = range;
      for (const record of records ?? []) await this.#walRecord(record, position);
      if (records) continue;
      // Distinguish a write interrupted by a crash from corruption. Each WAL frame is fsynced before the next
      // is written, so a crash can leave invalid bytes only at the end of the last file.
      const isTorn = isLast && range.isTorn;
      const row = { type: 'damage', file: path, position, endPosition };
      if (isTorn)
        await this.#out.write({
          ...row,
          verdict: 'torn',
          reason: 'incomplete frame, and nothing valid follows',
        });
      else
        await this.#corruption({
          ...row,
          verdict: 'corrupt',
          reason:
            isLast && endPosition === sizeBytes
              ? 'the last frame is complete but invalid'
              : 'incomplete frame, followed by valid data',
        });
    }
  }

  async #walRecord(record: WalRecord, position: number): Promise<void> {
    if (record.kind === 'hardState') {
      const { epoch, votedFor } = record.hardState;
      await this.#out.write({ type: 'hardState', position, epoch, votedFor: votedFor ?? null });
    } else if (record.kind === 'reset') {
      this.#lastIndex = record.index;
      await this.#out.write({ type: 'reset', position, index: record.index, epoch: record.epoch });
    } else {
      const { index, epoch, payload, voterSet } = record.entry;
      const replaces = index <= this.#lastIndex ? { replacesTo: this.#lastIndex } : {};
      this.#lastIndex = index;
      if (index < this.#options.from) return;
      await this.#entry(position, { index, epoch, ...replaces, ...(voterSet && { voterSet }) }, payload);
    }
  }

  async #entry(
    position: number,
    entry: { readonly index: number; readonly epoch: number },
    payload: Uint8Array,
  ): Promise<void> {
    const row = { type: 'entry', position, ...entry, sizeBytes: payload.length };
    let records: MetadataRecord[];
    try {
      records = METADATA_FORMAT.decode(payload);
    } catch (error) {
      await this.#out.write(row);
      const reason = `its records cannot be read: ${asError(error).message}`;
      await this.#corruption({ type: 'damage', position, index: entry.index, verdict: 'corrupt', reason });
      return;
    }
    await this.#out.write({ ...row, records: countByType(records) });
    for (const record of records) {
      if (record.type === 'Topic') this.#topics.set(record.topicId, record.name);
      if (this.#options.records) await this.#record(record, { index: entry.index, epoch: entry.epoch });
    }
  }

  #record(whole: MetadataRecord, of: object): Promise<void> | undefined {
    const { type: record, ...fields } = whole;
    const secrets = whole.type === 'StandbyItem' &&
      whole.data &&
      whole.key.startsWith(USER_PREFIX) && { data: HIDDEN };
    const idKey = record === 'ProducerIdOwnership' && { secret: HIDDEN };
    return this.#out.write({
      type: 'record',
      ...of,
      record,
      fields: this.#named({ ...fields, ...secrets, ...idKey }),
    });
  }

  /** Returns a copy with a `topic` name next to each `topicId`, and with bytes encoded as base64. */
  #named(value: unknown): unknown {
    if (Array.isArray(value)) return value.map((each) => this.#named(each));
    if (typeof value !== 'object' || value === null) return value;
    if (value instanceof Uint8Array) return Buffer.from(value).toString('base64');
    const fields = Object.entries(value).flatMap(([name, field]): [string, unknown][] => {
      const topic = name === 'topicId' ? this.#topics.get(String(field)) : undefined;
      const own: [string, unknown] = [name, SCRAM_KEYS.has(name) ? HIDDEN : this.#named(field)];
      return topic === undefined || 'name' in value ? [own] : [own, ['topic', topic]];
    });
    return Object.fromEntries(fields);
  }

  async #corruption(row: object): Promise<void> {
    this.corruptions += 1;
    await this.#out.write(row);
  }
}

/**
 * Counts metadata records by type, such as `{"Topic":1,"Partition":6}`. The result is empty for the no-op
 * entry that a new Raft leader appends.
 */
function countByType(records: readonly MetadataRecord[]): Record<string, number> {
  const counts: Record<string, number> = {};
  for (const { type } of records) counts[type] = (counts[type] ?? 0) + 1;
  return counts;
}
