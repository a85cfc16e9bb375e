/** Manages the SCRAM credentials of users. */

import { javascriptDigests } from '../../platform/crypto/sha256.ts';
import { SCRAM_ITERATIONS, SCRAM_MECHANISMS, scramCredential } from '../../protocol/access/scram.ts';
import { ERROR_CODE } from '../../protocol/errors/errors.ts';
import { AlterUserScramCredentials } from '../../protocol/messages/alter-user-scram-credentials.ts';
import { DescribeUserScramCredentials } from '../../protocol/messages/describe-user-scram-credentials.ts';
import type { Cluster } from '../cluster/cluster.ts';
import type { Attempt } from '../cluster/rpc.ts';
import { check, only } from './retry.ts';
import type { UserListing } from './types.ts';

const SALT_BYTES = 16;
/** New credentials use SCRAM-SHA-256, which both Odradek and Kafka clients support. */
const { number: MECHANISM, hash: HASH } = SCRAM_MECHANISMS['SCRAM-SHA-256'];

export async function listUsers(cluster: Cluster): Promise<UserListing[]> {
  const response = await cluster.sendHedged(DescribeUserScramCredentials, { users: null });
  check(response);
  const nameOf = (wanted: number) =>
    Object.entries(SCRAM_MECHANISMS).find(([, { number }]) => number === wanted)?.[0] ?? String(wanted);
  return response.results.map(({ user, credentialInfos }) => ({
    user,
    mechanisms: credentialInfos.map(({ mechanism }) => nameOf(mechanism)),
  }));
}

/** Salts and hashes the password in the client, so that the plain text is never sent. */
export async function setPassword(
  cluster: Cluster,
  user: string,
  password: string,
  attempt: Attempt,
): Promise<void> {
  const salt = cluster.runtime.random.bytes(SALT_BYTES);
  const iterations = SCRAM_ITERATIONS.min;
  const { saltedPassword } = scramCredential(javascriptDigests, HASH, password, salt, iterations);
  const upsertions = [{ name: user, mechanism: MECHANISM, iterations, salt, saltedPassword }];
  const request = { deletions: [], upsertions };
  check(only((await cluster.sendAny(AlterUserScramCredentials, request, attempt)).results));
}

export async function deleteUser(cluster: Cluster, user: string, attempt: Attempt): Promise<void> {
  const described = await cluster.sendHedged(DescribeUserScramCredentials, { users: [{ name: user }] });
  check(described);
  const found = only(described.results);
  check(found);
  const deletions = found.credentialInfos.map(({ mechanism }) => ({ name: user, mechanism }));
  const request = { deletions, upsertions: [] };
  const response = only((await cluster.sendAny(AlterUserScramCredentials, request, attempt)).results);
  // Treat RESOURCE_NOT_FOUND as success. The user existed in the lookup above, so it has been deleted since
  // then.
  if (response.errorCode !== ERROR_CODE.RESOURCE_NOT_FOUND) check(response);
}
