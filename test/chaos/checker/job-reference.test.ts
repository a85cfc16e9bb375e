import { expect, test } from 'vitest';
import { type ModelJob, Reference } from '../../../chaos/checker/job-model/reference.ts';

test('cancelling a flow reaches a redriven descendant whose parent has been cleaned', () => {
  const reference = new Reference([], 1);
  const job = (name: string) => reference.named(name) as ModelJob;
  const leaf = { value: 'leaf', delay: 'none' } as const;
  const middle = { value: 'middle', delay: 'none', onChildFailure: 'ignore', children: [leaf] } as const;
  const other = { value: 'other', delay: 'none' } as const;
  reference.add({ value: 'root', delay: 'none', children: [middle, other] }, false);
  reference.fail(job('leaf'), 'broken');
  reference.complete(job('middle'), undefined);
  reference.restart(job('leaf'));
  reference.fail(job('other'), 'broken');
  // Once the failed root is no dead letter, nothing needs the result of its child.
  job('root').isDeadLetter = false;
  expect(reference.clean('completed')).toBe(1);

  expect(reference.cancelId('root')).toBe(true);
  expect(job('leaf').state).toBe('cancelled');
});
