import { expect, test } from 'vitest';
import { filterOf } from '../../../../src/core/client/admin/acls.ts';
import { markerOf } from '../../../../src/core/cluster/metadata/sections/roles.ts';
import { describeAcls } from '../../../../src/core/server/apis/handlers/describe-acls.ts';
import { EMPTY_IMAGE } from '../../../../src/node/metadata.ts';
import { CLIENT } from '../../server/apis/support/fake-broker.ts';

test("Kafka's tools list a marker that an earlier release has stored, but not the record of a role", async () => {
  const role = { principal: 'User:a', role: 'worker', name: 'old', options: '' };
  const image = EMPTY_IMAGE.apply(
    [
      { type: 'AccessControlEntry', ...markerOf(role) },
      { type: 'CatalogueLevel', level: 24 },
      { type: 'Role', ...role, name: 'new' },
    ],
    1,
  );
  const context = { image: () => image, access: { isEnabled: true } };
  const from = { ...CLIENT, caller: { ...CLIENT.caller, encoding: 'kafka' } };
  expect(await describeAcls.handler(context as never, filterOf({}) as never, from as never)).toMatchObject({
    resources: [{ resourceName: '__odradek.role:worker=old' }],
  });
});
