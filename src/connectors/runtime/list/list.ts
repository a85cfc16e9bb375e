/**
 * Finds the connectors of a cluster: sources by their state topics, sinks by the metadata of their offsets, and mirrors
 * in the controller. It uses only the reader's own permissions, and also runs in browsers.
 */

import type { Admin, OdradekClient } from '../../../client/index.ts';
import type { CommittedOffset, GroupListing } from '../../../core/client/admin/types.ts';
import { string } from '../../../core/client/serde.ts';
import { isSinkCommit } from '../../../core/client/sink-commits.ts';
import { asError } from '../../../core/platform/as-error.ts';
import { countOffsets } from '../../../core/protocol/recovery/offset-gaps.ts';
import { parseStatus, STATUS_KEY } from '../status.ts';
import { type Connector, problemOf } from './connector.ts';
import { mirrorOf, SILENCE_MS_MAX, sinkOf, sourceOf, unknownSource } from './describe.ts';

export interface ConnectorList {
  readonly connectors: readonly Connector[];
  /** Says what the list may lack, and why. */
  readonly notes: readonly string[];
}

export interface ListOptions {
  /** Lists only the connectors whose name contains this text. */
  readonly name?: string | undefined;
  /** Returns the wall clock time, against which a source's last report is judged. */
  readonly nowMs: () => number;
  readonly limits?: typeof LIMITS;
}

/** Each source, group and partition costs at least one request. */
const LIMITS = { sources: 200, groups: 2_000, partitions: 5_000 };
const CONCURRENCY = 20;
const REQUEST_TIMEOUT_MS = 4_000;
/** After this time, no further source or group is inspected. */
const TIME_MS_MAX = 20_000;
const STATE_SUFFIX = '.source-state';
const STATE_TOPIC = /^[a-z0-9_]{1,55}\.source-state$/;

const codeOf = (error: unknown): string => String(Object(error).code);
const isDenial = (error: unknown): boolean => codeOf(error).endsWith('_AUTHORIZATION_FAILED');

/** Every release that writes version 2 of the state, or a later one, also writes a status. */
function reportsStatus(state: string): boolean {
  try {
    return JSON.parse(state).version >= 2;
  } catch {
    return false;
  }
}

/** @throws if the topics or the groups cannot be listed */
export const listConnectors = (client: OdradekClient, options: ListOptions): Promise<ConnectorList> =>
  new Survey(client, options).run();

class Survey {
  readonly #client: OdradekClient;
  readonly #admin: Admin;
  readonly #name: string;
  readonly #nowMs: () => number;
  readonly #limits: typeof LIMITS;
  readonly #deadlineMs: number;
  readonly #notes = new Set<string>();
  #partitions = 0;

  constructor(client: OdradekClient, { name = '', nowMs, limits = LIMITS }: ListOptions) {
    this.#client = client;
    this.#admin = client.admin({ timeoutMs: REQUEST_TIMEOUT_MS });
    this.#name = name;
    this.#nowMs = nowMs;
    this.#limits = limits;
    this.#deadlineMs = nowMs() + TIME_MS_MAX;
  }

  async run(): Promise<ConnectorList> {
    const [topics, groups] = await Promise.all([this.#admin.listTopics(), this.#admin.listGroups()]);
    const sources = topics
      .flatMap(({ name }) => (STATE_TOPIC.test(name) ? name.slice(0, -STATE_SUFFIX.length) : []))
      .filter((name) => name.includes(this.#name))
      .sort();
    const candidates = groups.filter(
      ({ groupId, type }) => groupId.includes(this.#name) && type !== 'share' && type !== 'streams',
    );
    const found = await Promise.all([
      this.#inspect('sources', sources, (name) => this.#source(name)),
      this.#inspect('groups', candidates, (group) => this.#sink(group)),
      this.#mirrors(),
    ]);
    return { connectors: found.flat(), notes: [...this.#notes].sort() };
  }

  async #inspect<Item>(
    what: 'sources' | 'groups',
    items: readonly Item[],
    read: (item: Item) => Promise<Connector | undefined>,
  ): Promise<Connector[]> {
    const allowed = items.slice(0, this.#limits[what]);
    const results: (Connector | undefined)[] = [];
    while (results.length < allowed.length && this.#nowMs() < this.#deadlineMs)
      results.push(
        ...(await Promise.all(allowed.slice(results.length, results.length + CONCURRENCY).map(read))),
      );
    if (results.length < items.length)
      this.#notes.add(
        `Only ${results.length} of ${items.length} ${what} were inspected. Search by name for the others.`,
      );
    return results.filter((each) => each !== undefined);
  }

  async #source(name: string): Promise<Connector | undefined> {
    const topic = name + STATE_SUFFIX;
    const get = (key: string) =>
      this.#client.get(topic, key, { value: string, timeoutMs: REQUEST_TIMEOUT_MS });
    try {
      const record = await get(STATUS_KEY);
      const status = record && parseStatus(record.value);
      if (status && this.#nowMs() - status.atMs <= SILENCE_MS_MAX)
        return sourceOf(name, status, this.#nowMs());
      const last = await get('state');
      const isOfEarlierRelease = last !== undefined && !reportsStatus(last.value);
      // After a rollback, the earlier release advances its position and leaves the status as it is.
      if (status && !(isOfEarlierRelease && last.timestamp - status.atMs > SILENCE_MS_MAX))
        return sourceOf(name, status, this.#nowMs());
      if (record && !status)
        return unknownSource(
          name,
          problemOf('unknown-status', 'This release cannot read the status of the source.'),
        );
      // A source commits a state before it creates its slot, so one without a state retains nothing.
      if (!last) return undefined;
      if (!isOfEarlierRelease)
        return unknownSource(
          name,
          problemOf('not-started', 'The source has not completed a start yet.', {
            repair:
              'Start it, or check its log. Creating a replication slot waits for open write transactions.',
            sinceMs: last.timestamp,
          }),
        );
      const repair = 'Upgrade the source, or read its metrics.';
      return unknownSource(
        name,
        problemOf('no-status', 'The source does not report its status. The time is that of its last write.', {
          repair,
          sinceMs: last.timestamp,
        }),
      );
    } catch (error) {
      if (codeOf(error) === 'CLOSED') throw error;
      if (codeOf(error).startsWith('UNKNOWN_TOPIC')) return undefined;
      return unknownSource(
        name,
        isDenial(error)
          ? problemOf('denied', `Reading the status requires the READ permission on the topic ${topic}.`)
          : problemOf('unavailable', `Cannot read ${topic}: ${asError(error).message}`),
      );
    }
  }

  async #sink({ groupId, state }: GroupListing): Promise<Connector | undefined> {
    try {
      const committed = await this.#admin.fetchOffsets(groupId);
      if (!committed.some(({ metadata }) => isSinkCommit(metadata ?? ''))) return undefined;
      const members =
        state === 'Empty'
          ? []
          : await this.#admin.describeGroups([groupId]).then(
              ([group]) => group?.members ?? [],
              // The reader may describe only some of the topics.
              (error: unknown) => (isDenial(error) ? undefined : Promise.reject(error)),
            );
      // The group keeps the offsets of topics that the sink no longer reads.
      const assigned = new Set(
        members?.flatMap(({ targetAssignment }) => targetAssignment.map(({ topic }) => topic)),
      );
      const offsets = assigned.size > 0 ? committed.filter(({ topic }) => assigned.has(topic)) : committed;
      const sink = sinkOf(groupId, members?.length ?? 1, offsets, await this.#lagOf(offsets));
      return members ? sink : { ...sink, summary: 'some topics are hidden' };
    } catch (error) {
      if (codeOf(error) === 'CLOSED') throw error;
      // A reader who may describe the cluster sees the names of all groups.
      if (isDenial(error))
        this.#notes.add('Sinks may be missing: each requires the DESCRIBE permission on its group.');
      else if (codeOf(error) !== 'GROUP_ID_NOT_FOUND')
        this.#notes.add(`Sinks may be missing: a group could not be read (${codeOf(error)}).`);
      return undefined;
    }
  }

  async #lagOf(offsets: readonly CommittedOffset[]): Promise<number | null> {
    if (this.#partitions + offsets.length > this.#limits.partitions) {
      this.#notes.add(`The lag of sinks is read for at most ${this.#limits.partitions} partitions.`);
      return null;
    }
    this.#partitions += offsets.length;
    // A sink cannot read past an open transaction.
    const ends = await this.#admin
      .listOffsets(offsets, 'latest', { isolationLevel: 'read_committed' })
      .catch(() => null);
    return (
      ends?.reduce((sum, end, at) => sum + countOffsets(end.gaps, offsets[at]?.offset ?? 0, end.offset), 0) ??
      null
    );
  }

  async #mirrors(): Promise<Connector[]> {
    try {
      const mirrors = await this.#admin.describeMirrors();
      return mirrors.filter(({ name }) => name.includes(this.#name)).map(mirrorOf);
    } catch (error) {
      if (codeOf(error) === 'CLOSED') throw error;
      // Below their feature level, there are no mirrors.
      if (codeOf(error) !== 'UNSUPPORTED_VERSION')
        this.#notes.add(
          `Mirrors are not listed: ${isDenial(error) ? 'they require the DESCRIBE permission on the cluster' : asError(error).message}.`,
        );
      return [];
    }
  }
}
