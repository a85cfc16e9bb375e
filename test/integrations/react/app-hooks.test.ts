import { expect, test, vi } from 'vitest';
import { defineApp, typed } from '../../../src/app/index.ts';
import { hooksOf } from '../../../src/integrations/react/app-hooks.ts';

vi.mock('../../../src/integrations/react/hooks.ts', () => {
  const echo = (...args: unknown[]) => args;
  return { useTable: echo, useSubscription: echo, useJob: echo };
});

test("the hooks read the topics of the application's prefix", () => {
  const app = defineApp({ name: 'shop', prefix: 'pr_', edition: 2027 })
    .topic('prices', { value: typed(), compact: true, endUsers: 'all' })
    .queue('invoices', { value: typed(), endUsers: 'own' });
  const { useTable, useSubscription, useJob } = hooksOf<typeof app>('pr_');
  expect([useTable('prices', {}), useSubscription(null), useJob('invoices', 'a')]).toEqual([
    ['pr_prices', {}],
    [null, undefined],
    ['pr_invoices', 'a'],
  ]);
  expect(hooksOf<typeof app>().useSubscription('prices')).toEqual(['prices', undefined]);
});
