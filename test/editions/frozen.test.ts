/** Edition 2027 is frozen. Do not update these values: a new default requires a new edition. */

import { expect, test } from 'vitest';
import { withEdition } from '../../src/core/platform/editions.ts';
import { auditModeOf } from '../../src/core/server/config/config.ts';
import { nodeConfig } from '../../src/core/server/config/config-check.ts';
import { memoryBudget } from '../../src/core/server/config/memory-budget.ts';
import { isolatedSessionMsOf, userRulesOf } from '../../src/core/server/config/security-settings.ts';
import { erasureOf } from '../../src/core/server/partitions/erasure.ts';

type Part = Parameters<typeof withEdition>[1];

/** The type makes an added part a compile error. */
const TABLE: Record<Part, object> = {
  json: { numbers: 'exact', onLoss: 'throw' },
  consumer: { isolationLevel: 'read_committed' },
  group: { autoOffsetReset: 'earliest' },
  readers: { autoRecover: true },
  schemas: { strict: true, logicalTypes: true, rawBytes: true },
  streams: { views: true },
  state: { prefersDisk: true, inspectsCode: true },
  queues: { allJobs: true },
  close: { outageMsMax: 7_500 },
  nest: { inbox: true, failFast: true },
  outbox: { requireTransaction: true, requireSource: true },
  capture: { guard: true, jsonNull: 'allow', truncateWaitMs: 1_000 },
  sinks: { onFailure: 'pause' },
  restore: { uniqueJobIds: true },
  mirror: { standby: true },
  migration: { requireSchemas: true, dropDeletedOffsets: true, copyTransactions: true },
};

test.each(Object.keys(TABLE) as Part[])('the defaults of %s are unchanged', (part) => {
  expect(withEdition(2027, part, {})).toEqual(TABLE[part]);
});

test('the defaults of a node are unchanged', () => {
  const config = nodeConfig({ edition: 2027, nodeId: 1, dataDir: 'data', voters: ['1@127.0.0.1:7001'] });
  const budget = memoryBudget(config, { memoryBytes: 2 ** 36, heapBytes: 2 ** 36 }, new Set());
  expect(budget.config.limits).toMatchObject({ groupIdBytesMax: 1024, shareSessionsMax: 30_000 });
  expect(auditModeOf(config)).toBe('always');
  expect(erasureOf(config)?.deadlineMs).toBe(7 * 24 * 3_600_000);
  expect(userRulesOf(config)).toEqual({ endsReplacedSessions: true, removesGrants: true });
  expect(isolatedSessionMsOf({ ...config, security: { ...config.security, acls: true } })).toBe(4000);
});
