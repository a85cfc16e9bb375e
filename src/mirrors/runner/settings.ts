/** Defines and validates the config file of a mirror. Each key has the name of an option of `odradek mirror run`. */

import * as z from 'zod';
import { checkedConfig, editionKey, endpointKeys } from '../../connectors/runtime/config.ts';
import { SetupError } from '../../connectors/runtime/errors.ts';
import { DELETE_DELAY_SECONDS_MAX, HOLD_SECONDS } from '../protocol/messages/standby-limits.ts';

const text = z.string().min(1);
const texts = z.union([text.transform((one) => [one]), z.array(text)]);

/** The keys that identify the mirror and its source. `mirror verify` and `mirror promote` read only these. */
export const connectionKeys = {
  name: text.optional(),
  from: texts.transform((addresses) => addresses.join(',')).optional(),
  sourceTls: z.boolean().optional(),
  sourceCa: text.optional(),
  sourceCert: text.optional(),
  sourceKey: text.optional(),
  sourceMechanism: z.enum(['PLAIN', 'SCRAM-SHA-256', 'SCRAM-SHA-512']).optional(),
  sourceTokenFile: text.optional(),
  sourceTokenCommand: text.optional(),
  sourceRegistry: text.optional(),
  sourceOneAddress: z.boolean().optional(),
};

// An empty list would select nothing.
const selection = texts.refine((patterns) => patterns.length > 0, 'list at least one pattern').default(['*']);

export const mirrorKeys = {
  ...connectionKeys,
  edition: editionKey,
  topic: selection,
  excludeTopic: texts.default([]),
  group: selection,
  excludeGroup: texts.default([]),
  replicationFactor: z.int().min(1).max(32_767).optional(),
  throttle: z.number().min(0.01).optional(),
  standby: z.boolean().optional(),
  deleteDelay: z.int().min(0).max(DELETE_DELAY_SECONDS_MAX).optional(),
  hold: z.int().min(HOLD_SECONDS.min).max(HOLD_SECONDS.max).optional(),
  ...endpointKeys,
};

const schema = z
  .strictObject(mirrorKeys)
  .refine(({ sourceCert, sourceKey }) => sourceCert === undefined || sourceKey !== undefined, {
    path: ['sourceKey'],
  })
  .refine(({ sourceCert, sourceKey }) => sourceKey === undefined || sourceCert !== undefined, {
    path: ['sourceCert'],
  });

export type MirrorSettings = z.output<typeof schema>;

/** @throws SetupError `INVALID_CONFIG`, with a message that names every invalid key */
export const mirrorSettingsOf = (config: unknown): MirrorSettings =>
  checkedConfig(schema, config, (problems) => new SetupError('INVALID_CONFIG', problems.join('; ')));
