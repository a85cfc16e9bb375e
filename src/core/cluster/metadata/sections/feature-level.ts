import { OLDEST_PROTOCOL_VERSION } from '../../../protocol/protocol-version.ts';
import { int16, struct } from '../../../protocol/schema.ts';
import { recordConflict, section } from '../section.ts';

/**
 * The cluster's feature level, which is the newest protocol version that every node supports. Nodes write no
 * data in a newer format, so that all nodes can read it during a rolling upgrade.
 */
export const featureLevel = section({
  /** The feature level starts at the oldest protocol version and never decreases. */
  empty: { featureLevel: OLDEST_PROTOCOL_VERSION },

  records: { CatalogueLevel: { id: 16, since: 3, fields: struct({ level: int16() }) } },

  apply: {
    CatalogueLevel({ featureLevel: before }, record) {
      if (record.level < before) throw recordConflict(record, before);
      return { featureLevel: record.level };
    },
  },

  /** A snapshot stores the feature level only if it is above the oldest level, which is the default. */
  recordsOf: ({ featureLevel: level }) =>
    level > OLDEST_PROTOCOL_VERSION ? [{ type: 'CatalogueLevel', level }] : [],
});
