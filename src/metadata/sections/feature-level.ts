import { OLDEST_PROTOCOL_VERSION } from '../../protocol/protocol-version.ts';
import { int16, struct } from '../../protocol/schema.ts';
import { section, unfit } from '../section.ts';

/** The version of the catalogue whose records and fields may be written: every node can read them. */
export const catalogueLevel = section({
  /** It never decreases. */
  empty: { catalogueLevel: OLDEST_PROTOCOL_VERSION },

  records: { CatalogueLevel: { id: 16, since: 3, fields: struct({ level: int16() }) } },

  apply: {
    CatalogueLevel({ catalogueLevel: before }, record) {
      if (record.level < before) throw unfit(record, before);
      return { catalogueLevel: record.level };
    },
  },

  /** The oldest level has no record. */
  recordsOf: ({ catalogueLevel: level }) =>
    level > OLDEST_PROTOCOL_VERSION ? [{ type: 'CatalogueLevel', level }] : [],
});
