/**
 * A draft collects the records of one controller decision on top of the speculative image. Each record is
 * applied immediately, so later steps of the decision see it. A draft has no effect until it is proposed.
 */

import type { MetadataImage } from '../metadata/image.ts';
import type { MetadataRecord } from '../metadata/records.ts';

/** A log line that is written once the draft is proposed. */
export interface Note {
  readonly fields: object;
  readonly message: string;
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
    this.image = withRecords(this.image, records, this.base.index + 1);
  }

  note(fields: object, message: string): void {
    this.notes.push({ fields, message });
  }
}

/** Applies records at a fixed index, because all records of a draft go into the same log entry. */
function withRecords(image: MetadataImage, records: readonly MetadataRecord[], index: number): MetadataImage {
  return image.at(index - 1).apply(records, index);
}

/**
 * The records to append and the response to send once they commit. `reply` receives the index of their entry.
 */
export interface Decision<Response> {
  readonly draft: Draft;
  readonly reply: (index: number) => Response;
  /** Called after the records have been appended successfully. */
  readonly onAppended?: () => void;
  /** True to respond without waiting for a commit, because the response depends on no uncommitted entry. */
  readonly immediate?: boolean;
}
