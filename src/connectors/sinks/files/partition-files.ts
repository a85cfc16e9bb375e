/** Writes the files of one partition. One file is filled while the previous one may still be uploading. */

import { assert } from '../../../core/platform/assert.ts';
import { nodeClock } from '../../../core/platform/time/clock.ts';
import { ValueError } from '../../../values/errors.ts';
import type { RejectedRecord, SinkPartition, SinkRecord, Written } from '../store.ts';
import { announcedIn, announcementOf, contentsOf, metadataOf } from './contents.ts';
import type { Directory, FileWriter, Format } from './format.ts';
import { endOf, nameOf, type Span, timeOf, topicDirectory } from './names.ts';
import type { ScratchFile } from './scratch-file.ts';
import type { WriteOnceStore } from './write-once-store.ts';

interface FileSettings {
  readonly group: string;
  readonly folder: string;
  readonly timeFolders: Span;
  readonly fileBytes: number;
  readonly fileMs: number;
}

interface OpenFile {
  /** The file's path in the object store, without its extension. */
  readonly name: string;
  readonly first: number;
  readonly writer: FileWriter;
  readonly dueAtMs: number;
  /** Records with this timestamp or a later one belong in the next file. */
  readonly spanEndsAt: number;
}

/** A complete file that is being uploaded. */
interface Upload {
  readonly name: string;
  readonly first: number;
  readonly next: number;
  readonly content: ScratchFile;
  /**
   * The current upload attempt, or undefined after it has failed. It resolves with the end offset of the
   * stored file, which another process may have written.
   */
  attempt: Promise<number> | undefined;
  isSettled: boolean;
}

export class PartitionFiles {
  readonly #partition: SinkPartition;
  readonly #objectStore: WriteOnceStore;
  readonly #directory: Directory;
  readonly #settings: FileSettings;
  /** The path, without extension, that the previous owner of the partition was about to upload. */
  #announced: string | undefined;
  #hasBegun = false;
  #open: OpenFile | undefined;
  #upload: Upload | undefined;
  #stored = 0;
  /** The offset after the last accepted record. */
  #next = 0;

  constructor(
    partition: SinkPartition,
    objectStore: WriteOnceStore,
    directory: Directory,
    settings: FileSettings,
  ) {
    this.#partition = partition;
    this.#objectStore = objectStore;
    this.#directory = directory;
    this.#settings = settings;
  }

  /**
   * Determines the offset to resume at. The partition's previous owner committed the name of its next file as
   * offset metadata. If that file exists, the sink resumes after it. Otherwise the next file reuses the name,
   * so that only one upload succeeds if the old one is still in flight.
   */
  async position(): Promise<number | undefined> {
    const name = announcedIn(this.#partition);
    // The file named in the offset metadata was the previous owner's last upload. Once this process has
    // started writing, that name is outdated, so return undefined to resume at the group's committed offset.
    if (name === undefined || this.#hasBegun) return undefined;
    const metadata = await this.#objectStore.metadata(name);
    const { group, folder } = this.#settings;
    const found = metadata && contentsOf(name, metadata, group);
    if (found?.topicId === this.#partition.topicId) return found.next;
    const { extension } = this.#directory;
    const isOfThisConfig =
      name.startsWith(topicDirectory(folder, this.#partition.topic)) && name.endsWith(extension);
    if (isOfThisConfig) this.#announced = name.slice(0, -extension.length);
    return undefined;
  }

  async write(records: readonly SinkRecord[]): Promise<Written> {
    const { format } = this.#directory;
    // A retried batch may contain records that are already in the file.
    const fresh = records.filter(({ offset }) => offset >= this.#next);
    await format.prepare?.(fresh);
    const { rows, rejected } = rowsOf(format, fresh);
    const last = rejected.at(-1);
    const written = await this.#unlessOvertaken(async () => {
      if (this.#upload?.isSettled) await this.#awaitUpload();
      await this.#append(fresh.slice(0, rows.length), rows);
      // End the file before a rejected record. If the file also held later records, recovery after a crash
      // would resume after the file, and the rejected record would never reach the dead-letter topic.
      if (last || (this.#open && this.#isDue(this.#open))) await this.#end();
      if (last) await this.#awaitUpload();
    });
    return last && !written.isOvertaken ? { stored: last.source.offset + 1, rejected } : written;
  }

  async #append(records: readonly SinkRecord[], rows: readonly unknown[]): Promise<void> {
    for (let at = 0, first = records[0]; first; first = records[at]) {
      this.#open ??= await this.#begin(first);
      const { writer, spanEndsAt } = this.#open;
      const later = records.slice(at).findIndex(({ timestamp }) => timeOf(timestamp) >= spanEndsAt);
      const accepted = await writer.append(rows.slice(at, later < 0 ? undefined : at + later));
      at += accepted;
      const last = accepted > 0 ? records[at - 1] : undefined;
      if (last) this.#next = last.offset + 1;
      if (at < records.length) await this.#end();
    }
  }

  /** Finishes and uploads the open file, and resolves once all buffered records are stored. */
  finish(): Promise<Written> {
    return this.#unlessOvertaken(async () => {
      await this.#end();
      await this.#awaitUpload();
    });
  }

  async drop(): Promise<void> {
    const [open, upload] = [this.#open, this.#upload];
    this.#open = undefined;
    this.#upload = undefined;
    this.#next = 0;
    await open?.writer.drop();
    // Let an upload in flight finish in the background, and then close its temporary file. This cannot
    // duplicate records: the partition's next owner uses the same file name, and the object store lets only
    // one of the two uploads create it.
    const attempt = upload?.attempt ?? Promise.resolve();
    void attempt.catch(() => {}).then(() => upload?.content.close());
  }

  async #unlessOvertaken(work: () => Promise<void>): Promise<Written> {
    this.#hasBegun = true;
    try {
      await work();
      return { stored: this.#stored };
    } catch (error) {
      if (!(error instanceof Overtaken)) throw error;
      await this.drop();
      return { stored: error.next, isOvertaken: true };
    }
  }

  async #begin(record: SinkRecord): Promise<OpenFile> {
    assert(record.offset >= this.#next, 'a file begins after the accepted records', {
      offset: record.offset,
      next: this.#next,
    });
    const { folder, timeFolders, fileMs } = this.#settings;
    const name = this.#announced ?? nameOf(folder, timeFolders, record);
    this.#announced = undefined;
    if (!this.#upload) this.#stored = record.offset;
    return {
      name,
      first: record.offset,
      writer: await this.#directory.format.begin(),
      dueAtMs: nodeClock.monotonicMs() + fileMs,
      spanEndsAt: endOf(timeFolders, record.timestamp),
    };
  }

  #isDue({ writer, dueAtMs }: OpenFile): boolean {
    return writer.bytes >= this.#settings.fileBytes || nodeClock.monotonicMs() >= dueAtMs;
  }

  /**
   * Finishes the open file and starts its upload. The previous upload must complete first: after a crash the
   * sink resumes after the newest file, so the records of a missing earlier file would be lost.
   */
  async #end(): Promise<void> {
    if (!this.#open) return;
    await this.#awaitUpload();
    const { name, first, writer } = this.#open;
    const content = await writer.end();
    this.#open = undefined;
    if (!content) {
      this.#stored = this.#next;
      return;
    }
    assert(!this.#upload, 'the files of a partition are uploaded one at a time');
    const upload: Upload = { name, first, next: this.#next, content, attempt: undefined, isSettled: false };
    this.#upload = upload;
    upload.attempt = this.#send(upload);
    const settle = () => {
      upload.isSettled = true;
    };
    upload.attempt.then(settle, settle);
  }

  /** Waits for the upload in flight, or retries it if it has failed. */
  async #awaitUpload(): Promise<void> {
    const upload = this.#upload;
    if (!upload) return;
    const attempt = upload.attempt ?? this.#send(upload);
    upload.attempt = undefined;
    const next = await attempt;
    this.#upload = undefined;
    this.#stored = upload.next;
    await upload.content.close();
    if (next !== upload.next) throw new Overtaken(next);
  }

  async #send({ name, first, next, content }: Upload): Promise<number> {
    const { topicId } = this.#partition;
    const { group } = this.#settings;
    const { extension, valueTypes } = this.#directory;
    // A deleted topic of the same name may have left a file at this path. If so, append the topic id.
    for (const each of [name, `${name}+${topicId}`].map((without) => without + extension)) {
      // Before uploading, commit the file's name as offset metadata, so that the partition's next owner can
      // find the file. If the partition has already been reassigned, the commit fails and this process
      // uploads nothing.
      await this.#partition.commit(first, announcementOf(each));
      if (await this.#objectStore.create(each, content, metadataOf({ group, topicId, next }, valueTypes)))
        return next;
      const metadata = await this.#objectStore.metadata(each);
      if (!metadata) throw new Error(`${each} existed during the upload, but has since been deleted`);
      const found = contentsOf(each, metadata, group);
      if (found.topicId === topicId) return found.next;
    }
    throw new Error(`${name} already exists and belongs to another topic`);
  }
}

/**
 * Converts records to rows until one is rejected. Returns the rows, and the consecutive rejected records that
 * follow them.
 */
function rowsOf(format: Format, records: readonly SinkRecord[]) {
  const rows: unknown[] = [];
  const rejected: RejectedRecord[] = [];
  for (const record of records) {
    try {
      const row = format.rowOf(record);
      if (rejected.length > 0) break;
      rows.push(row);
    } catch (error) {
      if (!(error instanceof ValueError)) throw error;
      rejected.push({ source: record.source, reason: error.message });
    }
  }
  return { rows, rejected };
}

/** Thrown when another process has already created the file. The sink resumes after that file's last record. */
class Overtaken extends Error {
  readonly next: number;

  constructor(next: number) {
    super(`another process has written up to offset ${next}`);
    this.next = next;
  }
}
