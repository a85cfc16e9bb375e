import { expect, test } from 'vitest';
import { endRestore } from '../../../src/backups/controller/restores.ts';
import { EndRestore } from '../../../src/backups/protocol/messages/restore.ts';
import { CreateAcls } from '../../../src/core/protocol/messages/create-acls.ts';
import { UpdateFeatures } from '../../../src/core/protocol/messages/update-features.ts';
import {
  administrativeRuleOf,
  changesIn,
} from '../../../src/core/server/apis/logging/administrative-changes.ts';
import { auditorOf } from '../../../src/core/server/apis/logging/audited.ts';
import { EMPTY_IMAGE } from '../../../src/node/metadata.ts';

test('UpdateFeatures changes nothing, so its entries get no audit lines although it requires ALTER', () => {
  expect(administrativeRuleOf(CreateAcls)).toMatchObject({ operation: 'alter', on: 'cluster' });
  expect(auditorOf(UpdateFeatures)?.event).toBe('accessed');
});

test('cancelling a restore that does not exist gets no audit line', () => {
  const topic = { name: 'orders', topicId: 'AAAAAAAAAAAAAAAAAAAAAg', publish: false };
  const request = { topics: [topic] };
  const rule = administrativeRuleOf(EndRestore) ?? expect.unreachable();
  const response = endRestore(EMPTY_IMAGE, request).reply(1);
  expect(changesIn(rule, request, response)).toEqual([]);
  const ended = { topics: [{ name: 'orders', ended: [{ topicId: topic.topicId }] }] };
  expect(changesIn(rule, request, ended)).toMatchObject([{ detail: topic, outcome: 'done' }]);
});

test('a backup is one change, whatever it excludes', () => {
  const request = { backupId: 'nightly', excludedTopics: ['a', 'b', 'c'] };
  const changes = changesIn({ operation: 'alter', on: 'cluster' }, request, { holdId: 1 });
  expect(changes).toMatchObject([{ detail: request, outcome: 'done' }]);
});
