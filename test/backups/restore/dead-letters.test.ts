/** Restores to a point in time of a queue whose dead letters were redriven between two backups. */
import { expect, test } from 'vitest';
import { string } from '../../../src/client/index.ts';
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

/** A job becomes a dead letter and another is added. Both happen before the point in time, and then all jobs finish. */
async function rewindPastDeadLetter({
  track = false,
  hasEarlier = true,
  isRecreated = false,
  backoffMs = 0,
}) {
  const settings = {
    attempts: backoffMs ? 2 : 1,
    backoff: { type: 'fixed', delayMs: backoffMs || 1 },
  } as const;
  const { store, untilMs } = await inCluster({}, async ({ admin, client, machine, backup, now, store }) => {
    const queue = client.queue('jobs', { ...options, track });
    const work = async (handler: () => unknown, ms = 3000) => {
      const worker = queue.work(handler, settings);
      worker.on('failed', () => {});
      await machine.sleep(ms);
      await worker.close();
    };
    await queue.configure(settings);
    if (hasEarlier) await backup();
    await queue.add('dead');
    await work(() => Promise.reject(new Error('failed')), 3000 + 2 * backoffMs);
    if (isRecreated) {
      await admin.deleteTopics(['jobs']);
      await queue.configure(settings);
    }
    await queue.add('waiting');
    await machine.sleep(1000);
    const untilMs = Math.floor(now());
    await machine.sleep(1000);
    await work(() => {});
    await backup();
    return { store, untilMs };
  });
  return inCluster({ store }, async ({ client, machine, plan, restore }) => {
    const { warnings } = await plan({ untilMs, rewind: true });
    await restore({ untilMs, rewind: true });
    const queue = client.queue('jobs', options);
    const ran: string[] = [];
    const worker = queue.work(({ value }) => {
      ran.push(value);
      if (value === 'dead') throw new Error('failed');
    });
    worker.on('failed', () => {});
    await machine.sleep(8000);
    const dead = (await queue.deadLetters.list()).letters.map(({ value }) => value);
    return { ran, dead, warnings: warnings.filter((text) => text.includes('dead letter')) };
  });
}

test.each([{}, { track: true }, { hasEarlier: false }, { hasEarlier: false, isRecreated: true }])(
  'a job whose dead letter is restored is not delivered again: %j',
  async (variant) => {
    expect(await rewindPastDeadLetter(variant)).toEqual({ ran: ['waiting'], dead: ['dead'], warnings: [] });
  },
);

test('the plan warns of a dead letter that does not name every position of its job', async () => {
  const { warnings } = await rewindPastDeadLetter({ backoffMs: 120_000 });
  expect(warnings).toEqual([expect.stringContaining('second dead letter: jobs (up to 1)')]);
});
