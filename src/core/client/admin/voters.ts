/** Describes the metadata quorum, changes its voters, one at a time, and unregisters brokers. */

import { sleep } from '../../platform/time/retry.ts';
import { KafkaError } from '../../protocol/errors/errors.ts';
import { AddRaftVoter } from '../../protocol/messages/add-raft-voter.ts';
import { AdmitBroker } from '../../protocol/messages/admit-broker.ts';
import { DescribeQuorum, type DescribeQuorumResponse } from '../../protocol/messages/describe-quorum.ts';
import { RemoveRaftVoter } from '../../protocol/messages/remove-raft-voter.ts';
import { UnregisterBroker } from '../../protocol/messages/unregister-broker.ts';
import type { Cluster } from '../cluster/cluster.ts';
import type { Attempt } from '../cluster/rpc.ts';
import type { AdminCalls } from './calls.ts';
import { check, retryChange } from './retry.ts';
import type { QuorumDescription, VoterKey } from './types.ts';

const OBSERVER_WAIT_MS = 5000;
const OBSERVER_POLL_MS = 250;

interface VoterCallOptions {
  /** The time at which retries stop, on the monotonic clock. */
  readonly deadlineMs: number;
  readonly signal: AbortSignal | undefined;
}

export function describeQuorum(calls: AdminCalls): Promise<QuorumDescription> {
  return calls.retry(async (attempt) => {
    const response = await calls.cluster.sendAny(DescribeQuorum, {}, attempt);
    const { errorCode, errorMessage, topics, nodes, ...quorum } = response;
    check(response);
    return quorum;
  });
}

/** Makes an observer a voter. Resolves once the node holds the metadata log and the change is committed. */
export async function addVoter(cluster: Cluster, voter: VoterKey, options: VoterCallOptions): Promise<void> {
  const directoryId = await directoryToAdd(cluster, voter, options);
  await change(cluster, 'DUPLICATE_VOTER', options, (attempt, timeoutMs) => {
    const request = {
      clusterId: null,
      timeoutMs,
      voterId: voter.id,
      voterDirectoryId: directoryId,
      listeners: [],
    };
    return cluster.sendAny(AddRaftVoter, request, attempt);
  });
}

/** Removes a voter. If it is the leader, it transfers leadership. */
export async function removeVoter(
  cluster: Cluster,
  voter: VoterKey,
  options: VoterCallOptions,
): Promise<void> {
  const directoryId = directoryOf(voter, (await describe(cluster, options)).currentVoters);
  if (directoryId === undefined)
    throw new KafkaError('VOTER_NOT_FOUND', `node ${voter.id} is not a voter of the metadata quorum`);
  await change(cluster, 'VOTER_NOT_FOUND', options, (attempt) => {
    const request = { clusterId: null, voterId: voter.id, voterDirectoryId: directoryId };
    return cluster.sendAny(RemoveRaftVoter, request, attempt);
  });
}

export function unregisterBroker(
  cluster: Cluster,
  brokerId: number,
  options: VoterCallOptions,
): Promise<void> {
  return change(cluster, 'BROKER_ID_NOT_REGISTERED', options, (attempt) =>
    cluster.sendAny(UnregisterBroker, { brokerId }, attempt),
  );
}

/** Admits a removed broker again. Returns false if the cluster does not remember it as removed. */
export async function admitBroker(
  cluster: Cluster,
  brokerId: number,
  options: VoterCallOptions,
): Promise<boolean> {
  try {
    await change(cluster, 'BROKER_ID_NOT_REGISTERED', options, (attempt) =>
      cluster.sendAny(AdmitBroker, { brokerId }, attempt),
    );
    return true;
  } catch (error) {
    const codes: readonly unknown[] = ['BROKER_ID_NOT_REGISTERED', 'UNSUPPORTED_VERSION'];
    if (error instanceof KafkaError && codes.includes(error.code)) return false;
    throw error;
  }
}

/**
 * Finds the directory id of the node to add. It polls briefly, because the leader may not list the node as an
 * observer right after the node starts or after an election.
 */
async function directoryToAdd(cluster: Cluster, voter: VoterKey, options: VoterCallOptions): Promise<string> {
  const { clock, timers } = cluster.runtime;
  const giveUpMs = Math.min(options.deadlineMs, clock.monotonicMs() + OBSERVER_WAIT_MS);
  for (;;) {
    const { observers, currentVoters } = await describe(cluster, options);
    // After a disk replacement, a node may be listed under two directory ids. Prefer the entry that responded
    // last.
    const newestFirst = observers.toSorted((a, b) => a.lastResponseMsAgo - b.lastResponseMsAgo);
    const directoryId = directoryOf(voter, newestFirst) ?? directoryOf(voter, currentVoters);
    if (directoryId !== undefined) return directoryId;
    if (clock.monotonicMs() + OBSERVER_POLL_MS >= giveUpMs) {
      throw new KafkaError(
        'VOTER_NOT_FOUND',
        `node ${voter.id} is not an observer of the metadata quorum; start it first, with the voters of this cluster`,
      );
    }
    await sleep(timers, OBSERVER_POLL_MS);
  }
}

function directoryOf(
  { id, directoryId }: VoterKey,
  among: DescribeQuorumResponse['currentVoters'],
): string | undefined {
  return directoryId ?? among.find(({ replicaId }) => replicaId === id)?.directoryId;
}

function describe(
  cluster: Cluster,
  { deadlineMs, signal }: VoterCallOptions,
): Promise<DescribeQuorumResponse> {
  return cluster.retry(
    deadlineMs,
    async (attempt) => {
      const quorum = await cluster.sendAny(DescribeQuorum, {}, attempt);
      check(quorum);
      return quorum;
    },
    signal,
  );
}

function change(
  cluster: Cluster,
  doneCode: KafkaError['code'],
  { deadlineMs, signal }: VoterCallOptions,
  send: (
    attempt: Attempt,
    timeoutMs: number,
  ) => Promise<{ readonly errorCode: number; readonly errorMessage: string | null }>,
): Promise<void> {
  const attempted = async (attempt: Attempt) => {
    const leftMs = Math.max(1, Math.floor(deadlineMs - cluster.runtime.clock.monotonicMs()));
    check(await send(attempt, leftMs));
  };
  return retryChange(cluster, deadlineMs, doneCode, attempted, signal);
}
