/**
 * The mark of ownership: one JSON record per application in a compacted topic, which backups and standbys copy like
 * any other. The console imports this file, so it has no imports at run time.
 */

import type { Grant } from '../../client/admin/roles.ts';
import type { AclEntry } from '../../core/client/admin/types.ts';

/** The key of a record is the name of its application. */
export const MARKS_TOPIC = '_applications';
/** The key of the lock that serializes the runs of `apply`. It is not a mark. */
export const LOCK_KEY = '#lock';

/** A `source` is the connector behind the tables or the outbox. An `external` topic is only read, and not owned. */
export type PartKind =
  'topic' | 'queue' | 'schedule' | 'table' | 'outbox' | 'source' | 'view' | 'sink' | 'worker' | 'external';

export interface MarkedPart {
  readonly kind: PartKind;
  readonly name: string;
  /** The upstream parts, each as `kind:name`. */
  readonly inputs: readonly string[];
  readonly endUsers?: 'own' | 'all' | undefined;
  /** The topic that holds the part's records. */
  readonly topic?: string | undefined;
  /** The mark covers only the topic with this id, and its restored or promoted copies. Absent until it is created. */
  readonly topicId?: string | undefined;
  /** Further topics that the part creates when it needs them. */
  readonly auxiliary?: readonly string[] | undefined;
  /** The share group of a queue, the application id of a view, or the group of a sink. */
  readonly group?: string | undefined;
  /** The name of the source connector. */
  readonly source?: string | undefined;
  /** The database table of an outbox or a captured table. */
  readonly table?: string | undefined;
  /** The declared topic to which a sink writes rejected records. */
  readonly deadLetterTopic?: string | undefined;
  /** Every column that a table's topic has ever had. Absent if it may have had any. */
  readonly columns?: readonly string[] | undefined;
  /** Set while a topic keeps all records only because a view once read it. */
  readonly wasViewed?: true | undefined;
  /** The values from which retentions were raised, each as `NAME=VALUE`. A rollback declares one of them again. */
  readonly raisedFrom?: readonly string[] | undefined;
  /** The revision of a view at the last run. Release 1.0.0 stored none. */
  readonly revision?: string | undefined;
  /** The queue of a schedule. */
  readonly queue?: string | undefined;
  /** A schedule's options as JSON. Absent while the stored schedule may differ from them. */
  readonly timing?: string | undefined;
  /** Set if the part is no longer declared. It stays for old instances until it is pruned. */
  readonly retired?: true | undefined;
}

export interface MarkedGrant extends Grant {
  readonly principal: string;
  /** In a grant to end users, the name of the part that they may read. */
  readonly exposes?: string;
  /** The permissions that the part needs beyond its role. */
  readonly also?: readonly Pick<AclEntry, 'operation' | 'resource' | 'name' | 'pattern'>[];
}

export interface Mark {
  readonly version: 1;
  readonly name: string;
  readonly parts: readonly MarkedPart[];
  /** The principal and the issuer of the last run, which are the defaults of the next. */
  readonly principal?: string | undefined;
  readonly issuer?: string | undefined;
  /** The roles that `apply` has granted, and may therefore revoke. */
  readonly grants: readonly MarkedGrant[];
  /** The ACL entries of those roles that an operator had created before, and that a revocation leaves. */
  readonly manualEntries: readonly string[];
}

export const idOf = ({ kind, name }: Pick<MarkedPart, 'kind' | 'name'>): string => `${kind}:${name}`;

const areTexts = (values: unknown): boolean =>
  Array.isArray(values) && values.every((value) => typeof value === 'string');

/** @throws Error if the text is not a mark, or is one of a later release */
export function parseMark(text: string): Mark {
  const mark: Mark | null = JSON.parse(text);
  if (typeof mark?.version === 'number' && mark.version > 1)
    throw new Error(`it has version ${mark.version}, which requires a later release of Odradek`);
  const isValid =
    mark?.version === 1 &&
    typeof mark.name === 'string' &&
    Array.isArray(mark.parts) &&
    mark.parts.every((part) => areTexts([part?.kind, part?.name]) && areTexts(part.inputs)) &&
    Array.isArray(mark.grants) &&
    mark.grants.every((grant) => areTexts([grant?.principal, grant?.role, grant?.name])) &&
    areTexts(mark.manualEntries);
  if (!isValid) throw new Error('it is not the mark of an application');
  return mark;
}
