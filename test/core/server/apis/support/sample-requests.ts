/** Sends a request of any API to the fake broker, and finds out whether it was denied. */

import type { AnyApi } from '../../../../../src/core/protocol/api.ts';
import { ZERO_UUID } from '../../../../../src/core/protocol/bytes/uuid.ts';
import { ERROR_CODE, KafkaError } from '../../../../../src/core/protocol/errors/errors.ts';
import type { Schema } from '../../../../../src/core/protocol/schema.ts';
import { brokerRoutes } from '../../../../../src/core/server/apis/routes.ts';
import { SERVED_APIS } from '../../../../support/served-apis.ts';
import { CLIENT, world } from './fake-broker.ts';

export const NAME = 'mine';
const DENIALS = [
  ERROR_CODE.TOPIC_AUTHORIZATION_FAILED,
  ERROR_CODE.GROUP_AUTHORIZATION_FAILED,
  ERROR_CODE.CLUSTER_AUTHORIZATION_FAILED,
  ERROR_CODE.TRANSACTIONAL_ID_AUTHORIZATION_FAILED,
];

/** A request with one item in each list, where every name is the same. */
export function sampleOf({ shape, marks }: Schema<unknown>): unknown {
  switch (shape.kind) {
    case 'struct':
      return Object.fromEntries(shape.fields.map(([name, field]) => [name, sampleOf(field)]));
    case 'array':
      return [sampleOf(shape.element)];
    case 'string':
      return NAME;
    case 'uuid':
      return ZERO_UUID;
    case 'bytes':
      return new Uint8Array(0);
    case 'records':
      return [];
    case 'bool':
      return marks.default ?? false;
    default:
      return marks.default ?? 0;
  }
}

/** Request fields whose values determine the required permissions. */
const SPECIAL: Readonly<Record<string, object>> = {
  Produce: { acks: 1 },
  DescribeConfigs: { resources: [{ resourceType: 2, resourceName: NAME, configurationKeys: null }] },
  AlterConfigs: { resources: [{ resourceType: 2, resourceName: NAME, configs: [] }] },
  IncrementalAlterConfigs: { resources: [{ resourceType: 2, resourceName: NAME, configs: [] }] },
};

export async function isDenied(api: AnyApi, from = CLIENT, fields = {}): Promise<boolean> {
  const route = brokerRoutes(world.context, SERVED_APIS).find((each) => each.api.key === api.key);
  const request = { ...(sampleOf(api.request) as object), ...SPECIAL[api.name], ...fields };
  try {
    return hasDenial(await route?.handler(request, from));
  } catch (error) {
    if (error instanceof KafkaError) return DENIALS.includes(error.errorCode);
    throw error;
  }
}

function hasDenial(response: unknown): boolean {
  if (Array.isArray(response)) return response.some(hasDenial);
  if (typeof response !== 'object' || response === null || response instanceof Uint8Array) return false;
  return Object.entries(response).some(([key, value]) =>
    /errorCode$/i.test(key) ? DENIALS.includes(value) : hasDenial(value),
  );
}
