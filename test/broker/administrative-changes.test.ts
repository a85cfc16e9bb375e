import { expect, test } from 'vitest';
import { administrativeRuleOf } from '../../src/broker/logging/administrative-changes.ts';
import { CreateAcls } from '../../src/protocol/messages/create-acls.ts';
import { UpdateFeatures } from '../../src/protocol/messages/update-features.ts';

test('UpdateFeatures changes nothing, so its entries get no audit lines although it requires ALTER', () => {
  expect(administrativeRuleOf(CreateAcls)).toMatchObject({ operation: 'alter', on: 'cluster' });
  expect(administrativeRuleOf(UpdateFeatures)).toBeUndefined();
});
