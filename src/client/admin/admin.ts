/** The administrator's client: `calls.ts` repeats its requests, and the other files here know what they say. */

import { DescribeCluster } from '../../protocol/messages/describe-cluster.ts';
import { DescribeQuorum, type DescribeQuorumResponse } from '../../protocol/messages/describe-quorum.ts';
import type { Cluster } from '../cluster/cluster.ts';
import {
  EARLIEST_TIMESTAMP,
  LATEST_TIMESTAMP,
  listOffset,
  MAX_TIMESTAMP,
} from '../consumer/offset-resolver.ts';
import type { PartitionOffset, TopicPartition } from '../consumer/options.ts';
import { ISOLATION } from '../consumer/options.ts';
import { ClientError } from '../errors.ts';
import { abortable } from '../waiting.ts';
import { clusterDescription } from './answers.ts';
import { AdminCalls } from './calls.ts';
import { alterConfigs, describeConfigs } from './configs.ts';
import { deleteRecords } from './delete-records.ts';
import { electLeaders } from './elections.ts';
import { committedOffsets, deleteGroup, describeGroup, listGroups } from './groups.ts';
import { describeLogDirs } from './logs.ts';
import { alterGroupOffsets } from './offsets.ts';
import { alterQuotas, describeQuotas } from './quotas.ts';
import { alterReassignments, listReassignments } from './reassignments.ts';
import { check } from './retry.ts';
import { createPartitions, createTopic, deleteTopic } from './topic-changes.ts';
import { describeTopics, listTopics } from './topics.ts';
import { abortTransaction, describeTransaction, listTransactions } from './transactions.ts';
import type {
  AclEntry,
  AdminOptions,
  ClientQuotas,
  ClusterDescription,
  CommittedOffset,
  ConfigDescription,
  ElectionResult,
  GroupDescription,
  GroupListing,
  ListedOffset,
  LogDirDescription,
  NewAclEntry,
  NewReassignment,
  NewTopic,
  OffsetSpec,
  OngoingReassignment,
  QuotaDescription,
  QuotaEntity,
  ReassignmentResult,
  TopicDescription,
  TopicListing,
  TransactionDescription,
  TransactionListing,
  UserListing,
  VoterKey,
} from './types.ts';
import { addVoter, removeVoter } from './voters.ts';

const TIMESTAMP_OF = { earliest: EARLIEST_TIMESTAMP, latest: LATEST_TIMESTAMP, maxTimestamp: MAX_TIMESTAMP };
const security = () => import('../security.ts');

/** The rest of the response says the same to Kafka's clients. */
type QuorumDescription = Omit<DescribeQuorumResponse, 'errorCode' | 'errorMessage' | 'topics' | 'nodes'>;

/**
 * Manages topics, configs, groups and elections. `client.admin()` makes one; it holds no resources, so it
 * need not be closed. An operation that fails throws the broker's refusal (a `KafkaError`), or the last
 * failure when `timeoutMs` is over.
 */
export class Admin {
  readonly #cluster: Cluster;
  readonly #calls: AdminCalls;

  constructor(cluster: Cluster, options: AdminOptions = {}) {
    this.#cluster = cluster;
    this.#calls = new AdminCalls(cluster, options);
  }

  /**
   * Returns this administrator with other options, for one call or a few:
   * `admin.with({ signal }).createTopic(...)`. A signal that fires ends calls with `ABORTED`; the change that
   * was asked for may happen nevertheless.
   */
  with(options: AdminOptions): Admin {
    const { timeoutMs, signal } = this.#calls;
    return new Admin(this.#cluster, { timeoutMs, signal, ...options });
  }

  /** Does nothing, since nothing is held. It allows `await using`, as the other clients do. */
  async [Symbol.asyncDispose](): Promise<void> {}

  /** Creates a topic and returns its id. Without `ifNotExists`, an existing topic is TOPIC_ALREADY_EXISTS. */
  createTopic(topic: NewTopic): Promise<string> {
    return createTopic(this.#calls, topic);
  }

  /** Creates several topics, one after the other. */
  async createTopics(topics: readonly NewTopic[]): Promise<void> {
    for (const topic of listOf(topics, '{ name }')) await this.createTopic(topic);
  }

  /**
   * Deletes topics and their records, one after the other. A topic that does not exist fails with
   * UNKNOWN_TOPIC_OR_PARTITION.
   */
  async deleteTopics(names: readonly string[]): Promise<void> {
    for (const name of listOf(names, 'name')) await deleteTopic(this.#calls, name);
  }

  /** Lists all topics but internal ones, sorted by name. */
  listTopics(): Promise<TopicListing[]> {
    return this.#calls.ask(() => listTopics(this.#cluster));
  }

  /**
   * Describes topics with their leaders, replicas and in-sync replicas: these, or by default all, internal ones included. An
   * unknown topic fails with UNKNOWN_TOPIC_OR_PARTITION. With `includeAuthorizedOperations`, it tells what the caller may do.
   */
  async describeTopics(
    names: readonly string[] | null = null,
    options: { readonly includeAuthorizedOperations?: boolean } = {},
  ): Promise<TopicDescription[]> {
    return describeTopics(this.#calls, names && listOf(names, 'name'), options);
  }

  /** Raises the number of partitions to `total`. */
  createPartitions(topic: string, total: number): Promise<void> {
    return createPartitions(this.#calls, topic, total);
  }

  /**
   * Sets configs of a topic (by its name), of a broker (`{ broker: 1 }`) or of all (`{ broker: 'all' }`); `null` resets one
   * to its default.
   */
  async alterConfigs(
    of: string | { readonly broker: number | 'all' },
    configs: Readonly<Record<string, string | number | boolean | null>>,
  ): Promise<void> {
    await this.#calls.change(undefined, (attempt) => alterConfigs(this.#cluster, of, configs, attempt));
  }

  /** Describes all configs of a topic (by name) or of a broker (by id), or those that are set for all brokers. */
  describeConfigs(of: { topic: string } | { broker: number | 'all' }): Promise<ConfigDescription[]> {
    return this.#calls.ask(() => describeConfigs(this.#cluster, of));
  }

  /**
   * Sets quotas of clients: `alterQuotas({ clientId: 'reports' }, { consumer_byte_rate: 1_000_000 })`; `null` removes one.
   * Of several quotas that a client may have, that of the most specific entity counts, and a user before a client id.
   */
  async alterQuotas(
    of: QuotaEntity,
    quotas: { readonly [K in keyof ClientQuotas]: number | null },
  ): Promise<void> {
    await this.#calls.change(undefined, (attempt) => alterQuotas(this.#cluster, of, quotas, attempt));
  }

  /** Describes the quotas of all clients that have any. */
  describeQuotas(): Promise<QuotaDescription[]> {
    return this.#calls.ask(() => describeQuotas(this.#cluster));
  }

  /**
   * Describes the brokers and the active controller. With `includeFenced` (the default), it includes brokers
   * that are down or starting; with `includeAuthorizedOperations`, what the caller may do with the cluster.
   */
  async describeCluster({
    includeFenced = true,
    includeAuthorizedOperations = false,
  } = {}): Promise<ClusterDescription> {
    const request = {
      includeFencedBrokers: includeFenced,
      ...(includeAuthorizedOperations && { includeClusterAuthorizedOperations: true }),
    };
    return this.#calls.ask(async () => {
      const response = await this.#cluster.askAny(DescribeCluster, request);
      check(response);
      return clusterDescription(response);
    });
  }

  /** Describes the metadata quorum as its leader sees it. */
  async describeQuorum(): Promise<QuorumDescription> {
    return this.#calls.ask(async (attempt) => {
      const response = await this.#cluster.sendAny(DescribeQuorum, {}, attempt);
      const { errorCode, errorMessage, topics, nodes, ...quorum } = response;
      check({ errorCode });
      return quorum;
    });
  }

  /**
   * Gives a node a vote in the metadata quorum, and waits until the node holds the metadata log. The node
   * must already follow the quorum as an observer, otherwise this fails with VOTER_NOT_FOUND. A node that
   * already votes fails with DUPLICATE_VOTER.
   */
  addVoter(voter: VoterKey): Promise<void> {
    return addVoter(this.#cluster, voter, this.#calls.limits());
  }

  /**
   * Takes the vote from a node. Fails with VOTER_NOT_FOUND when the node has none, and with INVALID_REQUEST
   * when it is the only voter.
   */
  removeVoter(voter: VoterKey): Promise<void> {
    return removeVoter(this.#cluster, voter, this.#calls.limits());
  }

  /** Lists all groups, sorted by name. */
  listGroups(): Promise<GroupListing[]> {
    return this.#calls.ask(() => listGroups(this.#cluster));
  }

  /**
   * Describes groups with their members and assignments. An unknown group fails with GROUP_ID_NOT_FOUND. With
   * `includeAuthorizedOperations`, it tells what the caller may do.
   */
  async describeGroups(
    groupIds: readonly string[],
    options: { readonly includeAuthorizedOperations?: boolean } = {},
  ): Promise<GroupDescription[]> {
    const wanted = listOf(groupIds, 'groupId');
    return Promise.all(
      wanted.map((groupId) => this.#calls.ask(() => describeGroup(this.#cluster, groupId, options))),
    );
  }

  /** Deletes groups that have no members, together with their offsets. */
  async deleteGroups(groupIds: readonly string[]): Promise<void> {
    for (const groupId of listOf(groupIds, 'groupId'))
      await this.#calls.change('GROUP_ID_NOT_FOUND', () => deleteGroup(this.#cluster, groupId));
  }

  /**
   * Finds the first record at or after a time, the record with the greatest timestamp, or an end of the log.
   * With `read_committed`, the log ends before its first open transaction (the last stable offset).
   */
  async listOffsets(
    partitions: readonly TopicPartition[],
    spec: OffsetSpec,
    { isolationLevel = 'read_uncommitted' }: { readonly isolationLevel?: keyof typeof ISOLATION } = {},
  ): Promise<ListedOffset[]> {
    const timestamp = typeof spec === 'string' ? TIMESTAMP_OF[spec] : spec.timestamp;
    return this.#calls.askLeaders(partitions, async ({ topic, partition }, metadata) => {
      const listed = await listOffset(this.#cluster, topic, metadata, timestamp, ISOLATION[isolationLevel]);
      return { topic, partition, ...listed };
    });
  }

  /**
   * Deletes the records before an offset in each of these partitions, for good. Returns the offsets at which the
   * partitions begin now. An offset beyond the end fails with OFFSET_OUT_OF_RANGE, a compacted topic with
   * POLICY_VIOLATION.
   */
  async deleteRecords(before: readonly PartitionOffset[]): Promise<PartitionOffset[]> {
    const wanted = listOf(before, '{ topic, partition, offset }');
    // The protocol takes -1 for the end of the log, but `listOffsets` returns it where it finds no record.
    const wrong = wanted.find(({ offset }) => !Number.isSafeInteger(offset) || offset < 0);
    if (wrong) {
      const message = `deleteRecords: the offset must be an integer from 0, not ${wrong.offset}`;
      throw new ClientError('INVALID_CONFIG', message);
    }
    return this.#calls.askLeaders(wanted, async (asked, metadata) => {
      const offset = await deleteRecords(this.#cluster, asked, metadata);
      return { topic: asked.topic, partition: asked.partition, offset };
    });
  }

  /** Returns the offsets that a group has committed. */
  fetchOffsets(groupId: string): Promise<CommittedOffset[]> {
    return this.#calls.ask(() => committedOffsets(this.#cluster, groupId));
  }

  /** Commits offsets for a group without members. A group that has any fails with NON_EMPTY_GROUP. */
  alterOffsets(groupId: string, offsets: readonly PartitionOffset[]): Promise<void> {
    return abortable(
      alterGroupOffsets(this.#cluster, groupId, offsets, this.#calls.limits().deadlineMs),
      this.#calls.signal,
    );
  }

  /** Lists transactional ids by name: all, or those whose transaction has not ended. */
  listTransactions({ open = false } = {}): Promise<TransactionListing[]> {
    return this.#calls.ask(() => listTransactions(this.#cluster, open));
  }

  /** Describes a transactional id. An unknown one fails with TRANSACTIONAL_ID_NOT_FOUND. */
  describeTransaction(transactionalId: string): Promise<TransactionDescription> {
    return this.#calls.ask(() => describeTransaction(this.#cluster, transactionalId));
  }

  /** Aborts the open transaction of a transactional id, if there is one, and fences its producer. */
  abortTransaction(transactionalId: string): Promise<void> {
    return this.#calls.ask(() => abortTransaction(this.#cluster, transactionalId));
  }

  /**
   * Describes the log directories of one broker, with the size and the ends of each replica's log: for these
   * partitions, or by default for all.
   */
  describeLogDirs(broker: number, of: readonly TopicPartition[] | null = null): Promise<LogDirDescription[]> {
    return this.#calls.ask(() => describeLogDirs(this.#cluster, broker, of));
  }

  /**
   * Elects the preferred leaders of these partitions, by default of all. With `unclean`, any replica may be
   * elected, even if acknowledged records are lost. An unclean election that may have been carried out is not
   * repeated: check who leads before you ask again.
   */
  electLeaders(
    partitions: readonly TopicPartition[] | null = null,
    { unclean = false } = {},
  ): Promise<ElectionResult[]> {
    const attempt = (number: number) =>
      electLeaders(this.#cluster, partitions, { unclean, timeoutMs: this.#calls.timeoutMs }, number);
    // A second unclean election, while the first one's leader is down for a moment, would lose what was
    // written since.
    return unclean ? this.#calls.changeOnce(attempt) : this.#calls.ask(attempt);
  }

  /**
   * Moves partitions to other brokers, each as soon as all new replicas are in sync, while they are written and
   * read. A reassignment replaces the one that is under way.
   */
  alterPartitionReassignments(reassignments: readonly NewReassignment[]): Promise<ReassignmentResult[]> {
    const wanted = listOf(reassignments, '{ topic, partition, replicas }');
    return this.#calls.ask((attempt) =>
      alterReassignments(this.#cluster, wanted, this.#calls.timeoutMs, attempt),
    );
  }

  /** Lists the partitions that are on their way to other brokers. */
  listPartitionReassignments(): Promise<OngoingReassignment[]> {
    return this.#calls.ask((attempt) => listReassignments(this.#cluster, this.#calls.timeoutMs, attempt));
  }

  /** Lists the entries of the access control list that have these properties; all entries by default. */
  listAcls(wanted: Partial<AclEntry> = {}): Promise<AclEntry[]> {
    return this.#calls.ask(async () => (await security()).listAcls(this.#cluster, wanted));
  }

  /** Adds entries to the access control list. Those that are there already stay as they are. */
  createAcls(entries: readonly NewAclEntry[]): Promise<void> {
    const wanted = listOf(entries, '{ permission, principal, operation, resource, name }');
    return this.#calls.ask(async (attempt) => (await security()).createAcls(this.#cluster, wanted, attempt));
  }

  /** Removes the entries of the access control list that have these properties, and returns them. */
  deleteAcls(wanted: Partial<AclEntry>): Promise<AclEntry[]> {
    return this.#calls.ask(async (attempt) => (await security()).deleteAcls(this.#cluster, wanted, attempt));
  }

  /** Lists the users who can log in. */
  listUsers(): Promise<UserListing[]> {
    return this.#calls.ask(async () => (await security()).listUsers(this.#cluster));
  }

  /** Adds a user who can log in, or changes the password. It is salted here, and never sent. */
  setPassword(user: string, password: string): Promise<void> {
    return this.#calls.ask(async (attempt) =>
      (await security()).setPassword(this.#cluster, user, password, attempt),
    );
  }

  /** Removes a user. Connections that are logged in stay. */
  deleteUser(user: string): Promise<void> {
    return this.#calls.change('RESOURCE_NOT_FOUND', async (attempt) =>
      (await security()).deleteUser(this.#cluster, user, attempt),
    );
  }
}

/** Refuses anything but a list. A loop over a string would take each letter for a name. */
function listOf<T>(given: readonly T[], one: string): readonly T[] {
  if (Array.isArray(given)) return given;
  throw new ClientError('INVALID_CONFIG', `admin: give a list, [${one}], not ${typeof given}`);
}
