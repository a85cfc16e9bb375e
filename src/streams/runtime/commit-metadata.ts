/**
 * The metadata that a task commits with its input offsets. It names the producer that the next owner must fence,
 * and describes the state that belongs to these offsets.
 */

import { string } from '../../core/client/serde.ts';
import { murmur2 } from '../../core/protocol/keys/murmur2.ts';
import { countOffsets, type OffsetGaps } from '../../core/protocol/recovery/offset-gaps.ts';
import { SEMANTICS_1_WORD, type Semantics } from '../admin/streams-semantics.ts';
import type { Revision, StoreSpec, Subtopology } from '../topology/types.ts';
import { resetAdvice, StreamsError } from './failures.ts';
import type { Settings } from './options.ts';

const FORMAT = 'streams/1';
/** Starts the word that lists `feeds`. Earlier releases take a word that they do not know for a removed store. */
const FEEDS = '>';

/** Says that the task has re-evaluated its tables since it started. */
const REFRESHED = '+refreshed';
/** Precedes the ID of the code that has computed all stored results. */
const CODE = '+code';
/** Precedes the edition of the client that has written the state. */
const EDITION = '+edition';

/** Precedes the fields of a `Revision` as a query string. A longer word is omitted. */
const REVISION = { prefix: '+revision?', lengthMax: 120 };

/** Precedes the tags of the task's changelogs. */
const CHANGELOGS = '#';
/** Starts a word `topic=tag=ends` for each repartition topic that the task writes. */
const SENT = '^';
const FIRST_PARTITIONS = '+partitions';
const TABLE_READ_AT = '+table';
const TOMBSTONE_RETENTION = '+retention';
/** Follows the ends in a word about a repartition topic. See `Sent.isPartial`. */
const PARTIAL = 'p';

const TAG_LENGTH = 4;
/** Brokers accept 4,096 characters. The words about internal topics are shortened or omitted to fit. */
const METADATA_LENGTH_MAX = 4_096;
/** Bounds what each commit adds to the metadata log. */
const SENT_LENGTH_MAX = 1_000;

/** What a task has written to a repartition topic. */
export interface Sent {
  readonly tag: string;
  /** The offset after its last record in each partition, or undefined if these have not fit into a commit. */
  readonly ends: number[] | undefined;
  /** True if the task may have sent records before it began to note their ends. */
  readonly isPartial?: boolean;
}

/** What a commit says about its own input. */
interface InputFacts {
  /** See `firstPartitionCountOf`. */
  readonly firstPartitions: number | undefined;
  /** For a table, the wall-clock time before which it reflects all deletions. */
  readonly tableReadAtMs: number | undefined;
  /** The lowest known `delete.retention.ms` since that time. */
  readonly tombstoneRetentionMs: number | undefined;
}

/** The internal topics to which a commit belongs. Earlier releases did not record them. */
export interface WrittenTopics {
  readonly changelogTags: readonly string[];
  /** By the hashed name of the topic. */
  readonly sent: ReadonlyMap<string, Sent>;
}

export interface CommitMetadata extends InputFacts, WrittenTopics {
  /** The member id of the task's owner, or an empty string if the owner released the task. */
  readonly owner: string;
  /** Names and signatures are hashed, because brokers limit the size of the metadata. */
  readonly stores: readonly { readonly name: string; readonly signature: string; readonly offset: number }[];
  /** The hashed inputs of each store that the task feeds, by hashed name. Earlier releases did not record them. */
  readonly feeds: ReadonlyMap<string, string> | undefined;
  readonly isRefreshed: boolean;
  readonly evaluatedBy: string | undefined;
  readonly edition: number | undefined;
  readonly revision?: Revision | undefined;
}

export const hashOf = (text: string): string => (murmur2(string.serialize(text, '')) >>> 0).toString(36);

/** Distinguishes a topic from its predecessors of the same name. */
export const tagOf = (topicId: string): string =>
  hashOf(topicId).padStart(TAG_LENGTH, '0').slice(-TAG_LENGTH);

export const encodeInputFacts = ({
  firstPartitions,
  tableReadAtMs,
  tombstoneRetentionMs,
}: InputFacts): string =>
  (firstPartitions === undefined ? '' : ` ${FIRST_PARTITIONS}${firstPartitions}`) +
  (tableReadAtMs === undefined ? '' : ` ${TABLE_READ_AT}${tableReadAtMs}`) +
  (tombstoneRetentionMs === undefined ? '' : ` ${TOMBSTONE_RETENTION}${tombstoneRetentionMs}`);

export function encodeRevision(revision: Revision | undefined): string {
  if (!revision) return '';
  const { text, digest } = revision;
  const word = ` ${REVISION.prefix}${new URLSearchParams({ text, ...(digest && { digest }) })}`;
  return word.length <= REVISION.lengthMax ? word : '';
}

function decodeRevision(word: string | undefined): Revision | undefined {
  if (word === undefined) return undefined;
  const fields = new URLSearchParams(word);
  return { text: fields.get('text') ?? '', digest: fields.get('digest') ?? undefined };
}

/** @param usedLength The length of the rest of the metadata */
export function encodeWrittenTopics(
  { changelogTags, sent }: WrittenTopics,
  usedLength: number,
  onShortened?: () => void,
): string {
  const tags = changelogTags.length > 0 ? ` ${CHANGELOGS}${changelogTags.join()}` : '';
  const room = Math.min(METADATA_LENGTH_MAX - usedLength - tags.length, SENT_LENGTH_MAX);
  for (const hasEnds of [true, false]) {
    let words = '';
    for (const [topic, { tag, ends, isPartial }] of sent)
      words += ` ${SENT}${topic}=${tag}${hasEnds && ends ? `=${ends.join()}${isPartial ? `=${PARTIAL}` : ''}` : ''}`;
    if (words.length <= room) return tags + words;
    if (hasEnds) onShortened?.();
  }
  return '';
}

/** `offsets` has the changelog position of each store. */
export function encodeMetadata(
  owner: string,
  subtopology: Subtopology,
  offsets: readonly number[],
  semantics: Semantics,
  isRefreshed = false,
  edition?: number,
  evaluatedBy?: string,
): string {
  const entries = subtopology.stores.map(
    ({ name, id = name, signature }, i) => `${hashOf(id)}:${hashOf(signature)}:${offsets[i]}`,
  );
  const feeds = subtopology.feeds.map(({ store, inputs }) => `${hashOf(store)}=${hashOf(inputs)}`);
  return [
    FORMAT,
    owner,
    ...entries,
    FEEDS + feeds.join(),
    ...(isRefreshed ? [REFRESHED] : []),
    ...(evaluatedBy ? [CODE + evaluatedBy] : []),
    ...(edition ? [EDITION + edition] : []),
    ...(semantics === 1 ? [SEMANTICS_1_WORD] : []),
  ].join(' ');
}

/** Returns undefined for an offset that something else committed, such as `odradek groups`. */
export function decodeMetadata(text: string | null): CommitMetadata | undefined {
  const [format, owner = '', ...words] = (text ?? '').split(' ');
  if (format !== FORMAT) return undefined;
  const stores = words
    .filter((word) => /^\w/.test(word))
    .map((entry) => {
      const [name, signature, offset] = entry.split(':');
      return { name, signature, offset: Number(offset) };
    });
  const feeds = words
    .find((word) => word.startsWith(FEEDS))
    ?.slice(1)
    .split(',');
  const after = (prefix: string) => words.find((word) => word.startsWith(prefix))?.slice(prefix.length);
  const numberAfter = (prefix: string) => (after(prefix) ? Number(after(prefix)) : undefined);
  const sent = words
    .filter((word) => word.startsWith(SENT))
    .map((word): [string, Sent] => {
      const [topic, tag, ends, flag] = word.slice(SENT.length).split('=');
      return [
        topic,
        { tag, ends: ends?.split(',').map(Number), ...(flag === PARTIAL && { isPartial: true }) },
      ];
    });
  return {
    owner,
    changelogTags: after(CHANGELOGS)?.split(',') ?? [],
    sent: new Map(sent),
    firstPartitions: numberAfter(FIRST_PARTITIONS),
    tableReadAtMs: numberAfter(TABLE_READ_AT),
    tombstoneRetentionMs: numberAfter(TOMBSTONE_RETENTION),
    stores,
    isRefreshed: words.includes(REFRESHED),
    evaluatedBy: after(CODE),
    edition: numberAfter(EDITION),
    revision: decodeRevision(after(REVISION.prefix)),
    feeds: feeds && new Map(feeds.map((pair) => pair.split('=') as [string, string])),
  };
}

export const withoutStores = (text: string, stores: CommitMetadata['stores']): string =>
  text
    .split(' ')
    .filter((word) => !stores.some(({ name }) => word.startsWith(`${name}:`)))
    .join(' ');

type Commits = readonly (CommitMetadata | undefined)[];

export function entriesOf(store: StoreSpec, commits: Commits): CommitMetadata['stores'] {
  const hash = hashOf(store.id ?? store.name);
  return commits.flatMap((commit) => commit?.stores.filter(({ name }) => name === hash) ?? []);
}

const remedyOf = (applicationId: string, { refills }: StoreSpec): string =>
  refills
    ? `To fill it again from its tables, give its operator a new name, or ${resetAdvice(applicationId)}`
    : `To start the store empty, give it a new name and list that in acceptChanges. To rebuild it, ${resetAdvice(applicationId)}`;

/** @throws StreamsError if the store has state that was written under another definition */
export function checkSignature(
  applicationId: string,
  store: StoreSpec,
  commits: Commits,
  gaps?: OffsetGaps,
): void {
  const hash = hashOf(store.signature);
  if (
    entriesOf(store, commits).every(
      ({ signature, offset }) => signature === hash || countOffsets(gaps, 0, offset) === 0,
    )
  )
    return;
  throw new StreamsError(
    'INCOMPATIBLE_CHANGE',
    `the store "${store.name}" is now defined as ${store.signature}, but its state was written under another ` +
      `definition. Undo the change. ${remedyOf(applicationId, store)}`,
  );
}

/**
 * Checks that a changelog partition and a task's committed offsets belong together.
 * @param commits One entry for each input that has a committed offset
 */
export function checkChangelog(
  { applicationId, acceptChanges }: Settings,
  store: StoreSpec,
  commits: Commits,
  endOffset: number,
  gaps: OffsetGaps,
): void {
  checkSignature(applicationId, store, commits, gaps);
  const entries = entriesOf(store, commits);
  const remedy = remedyOf(applicationId, store);
  if (entries.some(({ offset }) => offset > endOffset))
    throw new StreamsError(
      'STATE_LOST',
      `${store.changelog.name} was deleted or truncated, so the store "${store.name}" cannot be restored. ${remedy}`,
    );
  const wasMovedByOperator = commits.includes(undefined);
  if (store.refills === 'outdated') return;
  const hasState = countOffsets(gaps, 0, endOffset) > 0;
  if (hasState && entries.length === 0 && !wasMovedByOperator && !acceptChanges.includes(store.name))
    throw new StreamsError(
      'INCOMPATIBLE_CHANGE',
      `the state of the store "${store.name}" does not match the committed offsets, so records would be missed or ` +
        `counted twice. Its inputs have changed, it was removed for a while, or the offsets have expired. ${remedy}`,
    );
}
