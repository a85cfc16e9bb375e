/** Restores to a point in time of a queue whose dead letters were redriven between two backups. */
import { expect, test } from 'vitest';
import { string } from '../../../../src/client/index.ts';
import { inCluster } from './support.ts';

const options = { value: string, partitions: 1, replicationFactor: 1 };

/** Runs steps and then a backup. Any step other than the three named ones adds a job that fails until it is redriven. */
function run(steps: readonly string[], track: boolean) {
  return inCluster({}, async ({ client, machine, backup, now, store }) => {
    const queue = client.queue('jobs', { ...options, track });
    const seen = new Set<string>();
    const failOnce = ({ value }: { value: string }) => {
      if (!seen.has(value) && seen.add(value)) throw new Error('failed');
    };
    queue.work(failOnce, { attempts: 1 }).on('failed', () => {});
    let untilMs = 0;
    for (const step of steps) {
      await machine.sleep(3000);
      if (step === 'backup') await backup();
      else if (step === 'until') untilMs = Math.floor(now());
      else if (step === 'redrive') await queue.deadLetters.redrive('all');
      else await queue.add(step);
    }
    await machine.sleep(3000);
    await backup();
    return { store, untilMs };
  });
}

/** Restores, fails every job, adds one more, and returns the distinct values of the dead letters. */
async function deadAfterRestore(steps: string, { track = false, acceptLoss = false } = {}) {
  const { store, untilMs } = await run(steps.split(' '), track);
  return inCluster({ store }, async ({ client, machine, restore }) => {
    await restore({ untilMs, acceptLoss });
    const queue = client.queue('jobs', options);
    await queue.add('new');
    queue.work(() => Promise.reject(new Error('failed')), { attempts: 1 }).on('failed', () => {});
    await machine.sleep(8000);
    const { letters } = await queue.deadLetters.list();
    return [...new Set(letters.map(({ value }) => value))].sort();
  });
}

test.each([
  ['a backup b until redrive', ['a', 'b', 'new']],
  ['backup a until redrive b redrive', ['a', 'new']],
  ['a redrive backup b redrive until c redrive', ['b', 'new']],
])('the jobs whose dead letters no backup has run again: %s', async (steps, dead) => {
  expect(await deadAfterRestore(steps)).toEqual(dead);
});

test('a redrive before the point in time loses no tracked job, and hides no new dead letter', async () => {
  expect(await deadAfterRestore('backup a redrive until b', { track: true })).toEqual(['new']);
});

test('a redrive after the point in time may be a loss if the queue has tracked jobs', async () => {
  const steps = 'backup a until redrive';
  await expect(deadAfterRestore(steps, { track: true })).rejects.toThrow('dlq.jobs-0 at offsets 0 to 1');
  expect(await deadAfterRestore(steps, { track: true, acceptLoss: true })).toEqual(['a', 'new']);
});
