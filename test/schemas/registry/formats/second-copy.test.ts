import { expect, test, vi } from 'vitest';

test('two copies of the Protobuf format can share one protobufjs', async () => {
  const load = () => import('../../../../src/schemas/registry/formats/protobuf/meta-option.ts');
  const first = await load();
  vi.resetModules();
  const second = await load();
  expect(second).not.toBe(first);
  expect(second.readMeta({ doc: 'a' }, 'FieldOptions')).toEqual(first.readMeta({ doc: 'a' }, 'FieldOptions'));
});
