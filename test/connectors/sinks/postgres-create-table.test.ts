import { expect, test, vi } from 'vitest';
import { createTable } from '../../../src/connectors/sinks/postgres/create-table.ts';

const failure = (code: string) => Object.assign(new Error('refused'), { code });

test.each(['23505', '42P07', '42710'])(
  'concurrent creation of the table by another process (%s) is tolerated',
  async (code) => {
    const query = vi.fn().mockRejectedValueOnce(failure(code));
    await createTable({ query } as never, 't', 'a text');
    expect(query).toHaveBeenCalledTimes(2);
  },
);

test.each([
  ['a name that is taken permanently', '42710', 2],
  ['a missing permission', '42501', 1],
])('%s is reported', async (_, code, attempts) => {
  const query = vi.fn().mockRejectedValue(failure(code));
  await expect(createTable({ query } as never, 't', 'a text')).rejects.toMatchObject({ code });
  expect(query).toHaveBeenCalledTimes(attempts);
});
