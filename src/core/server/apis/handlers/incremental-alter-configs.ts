import { silencesAudit } from '../../../platform/logging/log-levels.ts';
import { ERROR_CODE, KafkaError } from '../../../protocol/errors/errors.ts';
import {
  IncrementalAlterConfigs,
  type IncrementalAlterConfigsRequest,
  type IncrementalAlterConfigsResponse,
} from '../../../protocol/messages/incremental-alter-configs.ts';
import { principalText } from '../../../security/principal.ts';
import { levelChanges, wrongNodeMessage } from '../broker-loggers.ts';
import type { BrokerContext } from '../context.ts';
import { forwardedToController } from '../forward.ts';
import type { Handler, RequestContext } from '../request-context.ts';
import { serves } from '../serves.ts';
import { BROKER_LOGGER_RESOURCE } from './list-config-resources.ts';

type Resource = IncrementalAlterConfigsRequest['resources'][number];
type Result = IncrementalAlterConfigsResponse['responses'][number];

const forward = forwardedToController(IncrementalAlterConfigs).handler as Handler<
  BrokerContext,
  IncrementalAlterConfigsRequest,
  IncrementalAlterConfigsResponse
>;
const isLogger = ({ resourceType }: Resource): boolean => resourceType === BROKER_LOGGER_RESOURCE;

/** Alters log levels on this node, which works without a controller, and forwards all other resources. */
export const incrementalAlterConfigs = serves(
  IncrementalAlterConfigs,
  async (context, request, from) => {
    const loggers = request.resources.filter(isLogger);
    if (loggers.length === 0) return forward(context, request, from);
    const resources = request.resources.filter((resource) => !isLogger(resource));
    const forwarded =
      resources.length > 0 ? await forward(context, { ...request, resources }, from) : undefined;
    const isRepeated =
      loggers.filter(({ resourceName }) => resourceName === String(context.nodeId)).length > 1;
    const results = loggers.map((each) =>
      alterLoggers(context, each, isRepeated, request.validateOnly, from),
    );
    return { throttleTimeMs: 0, responses: [...(forwarded?.responses ?? []), ...results] };
  },
  { isForwarded: true },
);

function alterLoggers(
  { nodeId, logLevels }: BrokerContext,
  { resourceType, resourceName, configs }: Resource,
  isRepeated: boolean,
  validateOnly: boolean,
  { caller }: RequestContext,
): Result {
  try {
    const wrongNode = wrongNodeMessage(nodeId, resourceName);
    if (wrongNode) throw new KafkaError('INVALID_REQUEST', wrongNode);
    if (isRepeated) throw new KafkaError('INVALID_REQUEST', 'the request lists the loggers twice');
    const changes = levelChanges(configs);
    if (logLevels.auditMode === 'always' && silencesAudit(changes.get('audit') ?? 'INFO'))
      throw new KafkaError(
        'INVALID_CONFIG',
        "the audit log cannot be turned off at run time; to allow that, set auditLog: byLevel in the node's config",
      );
    if (!validateOnly)
      for (const [name, level] of changes) logLevels.set(name, level, principalText(caller.principal));
    return { errorCode: ERROR_CODE.NONE, errorMessage: null, resourceType, resourceName };
  } catch (error) {
    if (!(error instanceof KafkaError)) throw error;
    return { errorCode: error.errorCode, errorMessage: error.message, resourceType, resourceName };
  }
}
