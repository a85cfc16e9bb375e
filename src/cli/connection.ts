/** Connects to the cluster before a command runs, so that an unreachable cluster is reported within seconds. */

import type { Admin, ClusterDescription, Odradek, OdradekOptions, TopicDescription } from '../client/node.ts';
import { withEdition } from '../core/platform/editions.ts';
import type { CloseReason } from '../core/platform/ports.ts';
import { CONNECTOR_SOFTWARE_NAME } from '../core/protocol/messages/api-versions.ts';
import { CLUSTER_COMMAND } from './cluster-command.ts';
import { credentialsAdvice, credentialsOf } from './credentials.ts';
import { BOOTSTRAP_ENV, commandEdition, ONE_ADDRESS_ENV } from './options.ts';
import { UsageError } from './run.ts';

export interface Connection {
  readonly client: Odradek;
  readonly admin: Admin;
  /** The cluster's description at the time of connecting. */
  readonly cluster: ClusterDescription;
}

interface ConnectionOptions extends Pick<OdradekOptions, 'logger'> {
  /** Unlike other commands, sinks and sources are applications, which follow a planned switch to another cluster. */
  readonly isConnector?: boolean;
}

const CLIENT_ID = 'odradek-cli';
/** Begins the message for a cluster that cannot be reached. */
export const NO_RESPONSE = 'no node responds at';
const CONNECT_TIMEOUT_MS = 4000;
const ADMIN_TIMEOUT_MS = 15_000;

/**
 * Connects, runs `work`, and always closes the client.
 * @throws Error with advice if no node responds, or if TLS or authentication fails
 */
export async function withConnection<T>(
  bootstrap: string,
  work: (connection: Connection) => Promise<T>,
  { isConnector, ...options }: ConnectionOptions = {},
): Promise<T> {
  const { Odradek, ClientError } = await import('../client/node.ts');
  let client: Odradek;
  try {
    const oneAddress = process.env[ONE_ADDRESS_ENV] === 'true';
    client = new Odradek(
      {
        clientId: CLIENT_ID,
        ...withEdition(commandEdition(), 'queues', options),
        bootstrap,
        oneAddress,
        json: { numbers: 'exact' },
        ...credentialsOf(process.env),
      },
      isConnector ? { softwareName: CONNECTOR_SOFTWARE_NAME } : {},
    );
  } catch (error) {
    if (error instanceof ClientError) throw new UsageError(`${sourceOf(bootstrap)}: ${error.message}`);
    throw error;
  }
  try {
    const cluster = await reach(client, bootstrap);
    return await work({ client, admin: client.admin({ timeoutMs: ADMIN_TIMEOUT_MS }), cluster });
  } catch (error) {
    if (isDenial(error) && (await mustAuthenticate(client)))
      throw new Error(`${error.message}; ${credentialsAdvice(process.env)}`, { cause: error });
    throw error;
  } finally {
    await client.close();
  }
}

const isDenial = (error: unknown): error is Error =>
  error instanceof Error &&
  (('code' in error && String(error.code).endsWith('_AUTHORIZATION_FAILED')) || isDenial(error.cause));

/**
 * An anonymous client can connect to a listener that requires authentication. Its requests then fail with the same
 * codes as those that ACLs deny. ACLs only filter the list of topics, so that request distinguishes the two.
 */
async function mustAuthenticate(client: Odradek): Promise<boolean> {
  try {
    await client.admin({ timeoutMs: CONNECT_TIMEOUT_MS }).listTopics();
    return false;
  } catch (error) {
    // A connector closes its client when it fails, and that must not replace its error.
    return isDenial(error);
  }
}

const sourceOf = (bootstrap: string): string =>
  bootstrap === process.env[BOOTSTRAP_ENV] ? BOOTSTRAP_ENV : '--bootstrap';

async function reach(client: Odradek, bootstrap: string): Promise<ClusterDescription> {
  try {
    return await client.admin({ timeoutMs: CONNECT_TIMEOUT_MS }).describeCluster();
  } catch (error) {
    throw new Error(connectionProblem(error, bootstrap));
  }
}

/** Describes why the first request failed, and the remedy. */
export function connectionProblem(error: unknown, bootstrap: string): string {
  const reason = error instanceof Error ? ` (${error.message})` : '';
  for (let cause = error; cause instanceof Error; cause = cause.cause) {
    const { code, reason: closed } = cause as { code?: string; reason?: CloseReason };
    if (closed?.advice) return `the TLS handshake with ${bootstrap} failed${reason}. ${closed.advice}`;
    if (code === 'SASL_AUTHENTICATION_FAILED' || code === 'UNSUPPORTED_SASL_MECHANISM')
      return `cannot authenticate at ${bootstrap}${reason}; ${credentialsAdvice(process.env)}`;
  }
  return `${NO_RESPONSE} ${bootstrap}${reason}; check that the cluster is running ("${CLUSTER_COMMAND} status") and that ${sourceOf(bootstrap)} is correct`;
}

/** Describes a topic that has just been created. The node that responds may not have learned of it yet. */
export async function describeNewTopic(client: Odradek, name: string): Promise<TopicDescription | undefined> {
  const cluster = client.internalCluster();
  const admin = client.admin({ timeoutMs: ADMIN_TIMEOUT_MS });
  const deadlineMs = cluster.runtime.clock.monotonicMs() + ADMIN_TIMEOUT_MS;
  const [topic] = await cluster.retry(deadlineMs, () => admin.describeTopics([name]));
  return topic;
}

/** Adds advice to an UNKNOWN_TOPIC_OR_PARTITION error. Other errors are rethrown unchanged. */
export async function explainingTopic<T>(topic: string, work: () => Promise<T>): Promise<T> {
  try {
    return await work();
  } catch (error) {
    if (error instanceof Error && 'code' in error && error.code === 'UNKNOWN_TOPIC_OR_PARTITION') {
      throw new Error(`there is no topic "${topic}"; "odradek topics list" shows all topics`, {
        cause: error,
      });
    }
    throw error;
  }
}
