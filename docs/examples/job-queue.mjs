// A shop sends its emails from a job queue, with retries, deduplication, a cancelled reminder and a dead letter.
import assert from 'node:assert/strict';
import { setTimeout as sleep } from 'node:timers/promises';
import { UnrecoverableError } from 'odradek';
import { startCluster } from 'odradek/testing';

const cluster = await startCluster({ edition: 2027 });
const emails = cluster.client().queue('emails');

// Ada submits the form twice, but the id lets only one job through.
await emails.add({ to: 'ada', subject: 'Welcome' }, { deduplication: { id: 'welcome-ada' } });
await emails.add({ to: 'ada', subject: 'Welcome' }, { deduplication: { id: 'welcome-ada' } });
await emails.add({ to: 'bob', subject: 'Reset your password' }, { priority: 'high' });
await emails.add({ to: 'eve', subject: 'Your invoice' });

// Both leave a full cart, but Bob pays before his reminder is due.
const DAY_MS = 86_400_000;
for (const to of ['ada', 'bob'])
  await emails.add({ to, subject: 'Your cart' }, { deduplication: { id: `cart-${to}` }, delayMs: DAY_MS });
await emails.cancel('cart-bob');

const mailboxes = { ada: [], bob: [] };
const worker = emails.work(
  async ({ value: { to, subject }, attempt }) => {
    if (!mailboxes[to]) throw new UnrecoverableError(`${to} has no mailbox`);
    if (to === 'bob' && attempt < 3) throw new Error('the mail server is busy');
    mailboxes[to].push(subject);
  },
  { concurrency: 10, attempts: 5, backoff: { type: 'exponential', delayMs: 50 } },
);
worker.on('completed', ({ job }) => console.log(`sent "${job.value.subject}" to ${job.value.to}`));
worker.on('failed', ({ job, error }) => console.log(`attempt ${job.attempt} failed: ${error.message}`));

// Once Eve has a mailbox, her dead letter goes back into the queue.
while ((await emails.describe()).dead === 0) await sleep(50);
mailboxes.eve = [];
await emails.deadLetters.redrive({ errorIncludes: 'no mailbox' });

await cluster.advanceTime(DAY_MS);
while (Object.values(mailboxes).flat().length < 4) await sleep(50);
await worker.close();
await cluster.stop();
assert.deepEqual(mailboxes, {
  ada: ['Welcome', 'Your cart'],
  bob: ['Reset your password'],
  eve: ['Your invoice'],
});
