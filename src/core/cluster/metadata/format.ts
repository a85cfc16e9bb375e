import { assert } from '../../platform/assert.ts';
import { RecordCodec } from './record-codec.ts';
import { HEADER, type MetadataRecord } from './records.ts';
import type { Entry, RecordDeclarations } from './section.ts';
import { type AnySection, CORE_SECTIONS, type MetadataState } from './sections/index.ts';

/** Sections of a feature, and the core's section that they follow in a snapshot and when a record is applied. */
export interface AddedSections {
  readonly after: AnySection;
  readonly sections: readonly AnySection[];
}

type Apply = (state: MetadataState, record: MetadataRecord, entry: Entry) => Partial<MetadataState>;

/** The record types that a node can read, write and apply: those of the core and those of its features. */
export class MetadataFormat {
  readonly sections: readonly AnySection[];
  /** The declarations of all record types, keyed by type name. */
  readonly records: RecordDeclarations;
  readonly #codec: RecordCodec<MetadataRecord>;
  readonly #appliers = new Map<string, Apply[]>();

  constructor(added: readonly AddedSections[]) {
    this.sections = CORE_SECTIONS.flatMap((own) => [
      own,
      ...added.flatMap(({ after, sections }) => (after === own ? sections : [])),
    ]);
    assert(
      added.every(({ after }) => (CORE_SECTIONS as readonly AnySection[]).includes(after)),
      'added sections follow a section of the core',
    );
    this.records = Object.assign({}, HEADER, ...this.sections.map(({ records }) => records));
    this.#codec = new RecordCodec(this.records);
    for (const section of this.sections)
      for (const [type, apply] of Object.entries(section.apply) as [string, Apply][])
        this.#appliers.set(type, [...this.appliersOf(type), apply]);
  }

  /** Returns the functions that apply a record of this type to the metadata. */
  appliersOf(type: string): readonly Apply[] {
    return this.#appliers.get(type) ?? [];
  }

  /**
   * Encodes the payload of one Raft entry, readable at feature level `level`.
   * @throws KafkaError UNSUPPORTED_VERSION if a record or field requires a higher level
   */
  encode(records: readonly MetadataRecord[], level: number): Uint8Array {
    return this.#codec.encode(records, level);
  }

  /** Decodes the records of one Raft entry. Throws `ProtocolError`. */
  decode(payload: Uint8Array): MetadataRecord[] {
    return this.#codec.decode(payload);
  }
}
