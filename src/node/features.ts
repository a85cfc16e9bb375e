import { BACKUPS } from '../backups/feature.ts';
import type { Feature } from '../core/server/feature.ts';
import { HTTP_API } from '../http/feature.ts';
import { LIVE_DATA } from '../live/feature.ts';
import { MIRRORS } from '../mirrors/feature.ts';
import { QUEUES } from '../queues/feature.ts';
import { SCHEMA_VALIDATION } from '../schemas/feature.ts';
import { consoleLoginRoutes } from './console-login/routes.ts';

const CONSOLE_LOGIN: Feature = {
  attach({ config, context, http }) {
    http.add(...consoleLoginRoutes(config, context));
    return {};
  },
};

/**
 * The features of the shipped node. Each may use those before it. A feature that has metadata must also be listed in
 * `metadata.ts`.
 */
export const FEATURES: readonly Feature[] = [
  QUEUES,
  BACKUPS,
  MIRRORS,
  SCHEMA_VALIDATION,
  LIVE_DATA,
  CONSOLE_LOGIN,
  HTTP_API,
];
