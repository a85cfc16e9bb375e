/** Derives the audit events of a request from the action that its API declares, so that no handler can omit one. */

import { CLUSTER_NAME } from '../../../protocol/access/access.ts';
import { apiActionOf } from '../../../protocol/access/actions.ts';
import type { AnyApi } from '../../../protocol/api.ts';
import { codeOf } from '../../../protocol/errors/errors.ts';
import type { Fields } from '../../../security/admission.ts';
import type { BrokerContext } from '../context.ts';
import type { Auditor, ServedApi } from '../serves.ts';
import { administrativeRuleOf, changesIn, outcomeOf } from './administrative-changes.ts';
import type { Action } from './audit.ts';

type Handler = ServedApi['handler'];

/** Returns undefined if no request of the API is audited here. Produce reports its own in `produce-admission.ts`. */
export function auditorOf(api: AnyApi): Auditor | undefined {
  const { name } = api;
  const { action, manages, isStep, isSensitive, isOneChange } = apiActionOf(api);
  if (isStep || isSensitive)
    return {
      event: 'accessed',
      report({ audit }, request, { errorCode }, from) {
        if (!errorCode) audit.accessed(name, from, targetOf(api, request), action);
      },
    };
  if (action !== 'manage' && action !== 'copy' && !manages) return undefined;
  const rule = administrativeRuleOf(api);
  return {
    event: 'changed',
    logsEach: rule !== undefined,
    concerns: manages,
    report(context, request, response, from) {
      const { audit } = context;
      if (rule) {
        for (const change of changesIn(rule, isOneChange ? withoutLists(request) : request, response))
          audit.changed(name, from, change, manages ? 'manage' : action);
        return;
      }
      const outcome = outcomeOf(response);
      const describe = () => withTopicNames(context, request);
      if (outcome) audit.changedData(name, from, { ...targetOf(api, request), outcome, describe });
    },
  };
}

/** Adds the requests of an API to the audit log, on the node that the client is connected to. */
export function audited(served: ServedApi, handler: Handler): Handler {
  const auditor = served.auditor ?? auditorOf(served.api);
  if (!auditor) return handler;
  const { logsEach, concerns, report } = auditor;
  const reporting: Handler = async (context, request, from) => {
    const backlog = logsEach && context.audit.backlogOf(from);
    if (backlog) await backlog;
    let response: unknown;
    try {
      response = await handler(context, request, from);
    } catch (error) {
      report(context, request as Fields, { errorCode: codeOf(error) }, from);
      throw error;
    }
    if (response !== undefined) report(context, request as Fields, response as Fields, from);
    return response;
  };
  return (context, request, from) =>
    concerns?.(request as never) === false || context.audit.isExempt(from)
      ? handler(context, request, from)
      : reporting(context, request, from);
}

const withoutLists = (request: Fields): Fields =>
  Object.fromEntries(Object.entries(request).filter(([, value]) => !Array.isArray(value)));

/** Returns the first resource that the whole request is about. */
function targetOf({ access }: AnyApi, request: Fields): Action {
  const rules = access === 'everybody' ? [] : access;
  for (const { operation, on, named = '' } of rules) {
    const resource = request[named];
    if (typeof resource === 'string' && on !== 'config') return { operation, resourceType: on, resource };
  }
  return { operation: rules[0]?.operation ?? 'describe', resourceType: 'cluster', resource: CLUSTER_NAME };
}

/** The id of a topic means nothing to a reader once the topic is deleted. */
function withTopicNames({ image }: BrokerContext, request: Fields): Fields {
  if (!Array.isArray(request.topics)) return request;
  const topics = request.topics.map((topic: Fields) => {
    const name = image().topics.get(String(topic.topicId))?.name;
    return name === undefined ? topic : { ...topic, name };
  });
  return { ...request, topics };
}
