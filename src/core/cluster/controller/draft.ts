/**
 * A draft collects the metadata records of one controller operation. Each record is applied immediately to
 * the draft's own metadata image, so later steps of the operation see it. A draft has no effect on the
 * cluster until it is proposed as a Raft entry.
 */

import type { MetadataImage } from '../metadata/image.ts';
import type { MetadataRecord } from '../metadata/records.ts';

/** A message that is logged once the draft's records have been appended to the metadata log. */
export interface Note {
  readonly fields: object;
  readonly message: string;
  readonly level: 'info' | 'warn';
}

export class Draft {
  readonly base: MetadataImage;
  /** The base image with the draft's records applied as the next log entry. */
  image: MetadataImage;
  readonly records: MetadataRecord[] = [];
  readonly notes: Note[] = [];

  constructor(base: MetadataImage) {
    this.base = base;
    this.image = base;
  }

  push(...records: readonly MetadataRecord[]): void {
    this.pushAll(records);
  }

  pushAll(records: readonly MetadataRecord[]): void {
    if (records.length === 0) return;
    for (const record of records) this.records.push(record);
    this.image = this.image.applyPart(records, this.base.index + 1);
  }

  note(fields: object, message: string, level: Note['level'] = 'info'): void {
    this.notes.push({ fields, message, level });
  }
}

/**
 * The result of handling a controller request: the metadata records to append and the response to send once
 * they commit. `reply` receives the index of the log entry that holds the records.
 */
export interface Decision<Response> {
  readonly draft: Draft;
  readonly reply: (index: number) => Response;
  /** Called after the records have been appended successfully. */
  readonly onAppended?: () => void;
  /** True to respond without waiting for a commit, because the response depends on no uncommitted entry. */
  readonly immediate?: boolean;
}
