/**
 * Creates topics as a side effect of another request, such as Metadata. The permissions, the quota and the audit
 * trail are those of CreateTopics.
 */

import { violatesTopicPolicy } from '../../cluster/controller/topics/topic-policy.ts';
import { asError } from '../../platform/as-error.ts';
import type { Rule } from '../../protocol/access/access.ts';
import type { AnyApi } from '../../protocol/api.ts';
import { ERROR_CODE, KafkaError } from '../../protocol/errors/errors.ts';
import { CreateTopics, type CreateTopicsRequest } from '../../protocol/messages/create-topics.ts';
import { admit } from '../../security/admission.ts';
import type { BrokerContext } from './context.ts';
import { sendToController } from './forward.ts';
import type { Action } from './logging/audit.ts';
import { loggable } from './logging/loggable.ts';
import type { RequestContext } from './request-context.ts';

export type NewTopic = CreateTopicsRequest['topics'][number];

interface Creation {
  /** The names of the topics that now exist. */
  readonly existing: string[];
  /** A message for each failure. */
  readonly failures: string[];
  /** The message for each topic that `topicPolicy` rejected, for which a retry is futile. */
  readonly violations?: ReadonlyMap<string, string>;
}

/** The response must arrive before the client gives up, which kcat does after 5 s. Clients retry. */
const TIMEOUT_MS = 3_000;

/** Returns the permissions that the caller lacks for a CreateTopics request with these topics. */
export function deniedForCreation(
  { access }: BrokerContext,
  topics: readonly NewTopic[],
  from: RequestContext,
): Action[] {
  const authorizer = access.authorizerIn(CreateTopics, { topics }, from);
  const denied: Action[] = [];
  if (!authorizer) return denied;
  try {
    admit(
      CreateTopics.access as readonly Rule[],
      { topics },
      authorizer,
      (operation, resourceType, resource) => {
        denied.push({ operation, resourceType, resource });
      },
    );
  } catch (error) {
    // A rule that rejects the whole request has already reported its denial.
    if (!(error instanceof KafkaError) || denied.length === 0) throw error;
  }
  return denied;
}

/** Creates as many of the topics as the caller's quota allows. They must have passed `deniedForCreation`. */
export async function autoCreateTopics(
  api: AnyApi,
  context: BrokerContext,
  wanted: readonly NewTopic[],
  from: RequestContext,
): Promise<Creation> {
  if (wanted.length === 0) return { existing: [], failures: [] };
  const topics = wanted.slice(0, from.admitTopics?.(wanted.map(({ numPartitions }) => numPartitions)));
  if (topics.length === 0)
    return { existing: [], failures: ['the quota controller_mutation_rate is exhausted'] };
  const request = { topics, timeoutMs: TIMEOUT_MS, validateOnly: false };
  try {
    const { topics: results } = await sendToController(context, CreateTopics, request, TIMEOUT_MS);
    for (const { name: resource, errorCode } of results)
      if (errorCode === ERROR_CODE.NONE)
        context.audit.changed(api.name, from, {
          operation: 'create',
          resourceType: 'topic',
          resource,
          outcome: 'done',
        });
    const rejected = results.filter((result) => !exists(result));
    context.rejections.inResponse(CreateTopics.name, request, { topics: rejected }, from);
    return {
      existing: results.filter(exists).map(({ name }) => name),
      failures: rejected.map(({ name, errorMessage }) => `${name}: ${errorMessage}`),
      violations: new Map(
        rejected.filter(violatesTopicPolicy).map(({ name, errorMessage }) => [name, errorMessage ?? '']),
      ),
    };
  } catch (error) {
    const fields = {
      names: topics.map(({ name }) => name),
      clientId: from.clientId,
      remote: from.caller.remote,
    };
    context.logger.info({ ...loggable(fields), err: error }, 'Topics could not be created');
    return { existing: [], failures: [asError(error).message] };
  }
}

const exists = ({ errorCode }: { readonly errorCode: number }): boolean =>
  errorCode === ERROR_CODE.NONE || errorCode === ERROR_CODE.TOPIC_ALREADY_EXISTS;
