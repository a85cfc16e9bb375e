/** Lists and ends sessions, rotates passwords, and finds ACLs that match no caller. */

import { javascriptDigests } from '../../platform/crypto/sha256.ts';
import { bytesOf, SCRAM_MECHANISMS } from '../../protocol/access/scram.ts';
import type { ResponseOf } from '../../protocol/api.ts';
import { KafkaError } from '../../protocol/errors/errors.ts';
import { DescribeCluster } from '../../protocol/messages/describe-cluster.ts';
import {
  CHECKED_ACLS_MAX,
  CheckAcls,
  DescribeSessions,
  DescribeUser,
  EndSessions,
  ROTATION_STEP,
  RotatePassword,
} from '../../protocol/messages/sessions.ts';
import type { Cluster } from '../cluster/cluster.ts';
import { ClientError } from '../errors.ts';
import type { AdminCalls } from './calls.ts';
import { check } from './retry.ts';
import type { NewAclEntry, SessionList } from './types.ts';

const NODE_TIMEOUT_MS = 3000;

export function listSessions(calls: AdminCalls, principal: string | null = null): Promise<SessionList> {
  const { cluster } = calls;
  return calls.retry(async () => {
    const described = await cluster.sendHedged(DescribeCluster, { includeFencedBrokers: true });
    check(described);
    const failures = new Map<number, unknown>();
    const lists = await Promise.all(
      described.brokers.map(async ({ brokerId: nodeId, isFenced }) => {
        const isUnknown = !isFenced && cluster.nodes.urlOf(nodeId) === undefined;
        try {
          const { count, sessions } = await cluster.send(
            nodeId,
            DescribeSessions,
            { principal },
            { timeoutMs: NODE_TIMEOUT_MS },
          );
          return { count, sessions: sessions.map((session) => ({ nodeId, ...session })) };
        } catch (error) {
          // The failure has requested the node's address, so a retry will reach it.
          if (isUnknown || (error instanceof KafkaError && !error.retriable)) throw error;
          failures.set(nodeId, error);
          return { count: 0, sessions: [] };
        }
      }),
    );
    if (failures.size > 0 && failures.size === lists.length) throw [...failures.values()][0];
    return {
      sessions: lists.flatMap(({ sessions }) => sessions),
      count: lists.reduce((sum, { count }) => sum + count, 0),
      unreachableNodeIds: [...failures.keys()].sort((a, b) => a - b),
    };
  });
}

export async function endSessions(calls: AdminCalls, principal: string): Promise<void> {
  await calls.retry((attempt) => calls.cluster.sendAny(EndSessions, { principal }, attempt));
}

export async function addPassword(calls: AdminCalls, user: string, password: string): Promise<void> {
  await calls.retry(async (attempt) => {
    const { credentials } = await calls.cluster.sendAny(DescribeUser, { user }, attempt);
    const hashes = await Promise.all(
      credentials.map(async (each) => ({ ...each, saltedPassword: await salted(bytesOf(password), each) })),
    );
    await calls.cluster.sendAny(RotatePassword, { user, step: ROTATION_STEP.add, hashes }, attempt);
  });
}

/** Kafka's tools also create credentials for SHA-512, which only Web Crypto provides in every runtime. */
async function salted(
  password: Uint8Array,
  { mechanism, salt, iterations }: ResponseOf<typeof DescribeUser>['credentials'][number],
): Promise<Uint8Array> {
  if (mechanism === SCRAM_MECHANISMS['SCRAM-SHA-256'].number)
    return javascriptDigests.pbkdf2('sha256', password, salt, iterations);
  const key = await crypto.subtle.importKey('raw', Uint8Array.from(password), 'PBKDF2', false, [
    'deriveBits',
  ]);
  const algorithm = { name: 'PBKDF2', hash: 'SHA-512', salt: Uint8Array.from(salt), iterations };
  return new Uint8Array(await crypto.subtle.deriveBits(algorithm, key, 512));
}

export async function revokePassword(calls: AdminCalls, user: string, which: 'old' | 'new'): Promise<void> {
  if (which !== 'old' && which !== 'new')
    throw new ClientError('INVALID_CONFIG', "specify the password to revoke as 'old' or 'new'");
  const step = which === 'old' ? ROTATION_STEP.revokeOld : ROTATION_STEP.revokeNew;
  await calls.change('RESOURCE_NOT_FOUND', (attempt) =>
    calls.cluster.sendAny(RotatePassword, { user, step, hashes: [] }, attempt),
  );
}

/** Returns a warning for each principal and reason for which some of the entries have no effect. */
export async function unmatchedAcls(cluster: Cluster, entries: readonly NewAclEntry[]): Promise<string[]> {
  const all = entries.map(({ principal, host = '*', permission, keys, operation, resource }) => ({
    principal,
    host,
    isDenial: permission === 'deny',
    hasKeyPattern: Boolean(keys),
    readsTopic: operation === 'read' && resource === 'topic',
  }));
  const left = [...new Map(all.map((acl) => [JSON.stringify(acl), acl])).values()];
  const warnings = new Set<string>();
  while (left.length > 0) {
    const acls = left.splice(0, CHECKED_ACLS_MAX);
    const { reasons } = await cluster.sendHedged(CheckAcls, { acls });
    for (const [at, reason] of reasons.entries())
      if (reason) warnings.add(`an ACL of ${acls[at]?.principal} does not match: ${reason}`);
  }
  return [...warnings];
}
