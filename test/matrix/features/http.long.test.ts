/** A write with an `Idempotency-Key` is stored once, however often it is sent. A stored cursor reads each record once. */
import { setTimeout as sleep } from 'node:timers/promises';
import { context, propagation } from '@opentelemetry/api';
import { PATIENCE } from '../../patience.ts';
import { personInLogs } from '../people.ts';
import { testRow } from '../row.ts';
import type { Site } from '../site.ts';

interface Body {
  readonly records: { readonly value: number }[];
  readonly cursor: string;
  readonly error?: { readonly code: string; readonly message: string };
}

let turn = 0;

/** Sends a request to the nodes in turn, as a load balancer does, and repeats it after a 503 or a lost connection. */
async function request(
  site: Site,
  query: string,
  init: RequestInit = {},
): Promise<Body & { status: number }> {
  const credentials = site.credentials('web');
  const headers = { ...init.headers, ...(credentials && { authorization: `Basic ${btoa(credentials)}` }) };
  propagation.inject(context.active(), headers);
  for (const deadlineMs = Date.now() + PATIENCE.timeout; ; await sleep(50))
    try {
      const url = `${site.urls[turn++ % site.urls.length]}/v1/topics/orders/records${query}`;
      const response = await fetch(url, { ...init, headers });
      const body = (await response.json()) as Body;
      if (response.status === 503) throw new Error(body.error?.message);
      return { ...body, status: response.status };
    } catch (error) {
      if (Date.now() > deadlineMs) throw error;
    }
}

const post = (site: Site, n: number) =>
  request(site, '', {
    method: 'POST',
    headers: { 'content-type': 'application/json', 'idempotency-key': `order-${n}` },
    body: JSON.stringify({ key: `customer-${n % 7}`, value: n }),
  });

testRow('http', {
  inputs: ['orders'],
  inputsExpire: true,
  grants: [
    { user: 'web', role: 'producer', name: 'orders' },
    { user: 'web', role: 'consumer', name: 'orders' },
  ],
  create(ledger) {
    let cursor: string | undefined;
    let received: number[] = [];
    let previous: number | undefined;
    let sender: string | undefined;
    let wasRestored = false;
    const startOver = () => {
      [cursor, received] = [undefined, []];
    };
    return {
      setUp: ({ admin }) => admin.createTopic({ name: 'orders', partitions: 3 }),

      startWriter: (site) => async (n) => {
        // Each user has its own idempotency keys.
        if (sender !== site.credentials('web')) [sender, previous] = [site.credentials('web'), undefined];
        // The previous response may seem lost to its caller, who sends the request again.
        const retry = previous === undefined ? undefined : await post(site, previous);
        if (retry?.error && !(wasRestored && retry.status === 410))
          ledger.problems.add(`a retry failed: ${retry.error.message}`);
        const { error } = await post(site, n);
        if (error) throw error;
        previous = n;
      },

      startReaders(site) {
        site.repeat('the reader', async () => {
          const page = await request(site, `?waitMs=200${cursor ? `&cursor=${cursor}` : ''}`);
          if (page.error?.code === 'OFFSET_OUT_OF_RANGE') cursor = undefined;
          else if (page.status === 410) {
            if (!ledger.hasLostData || page.error?.code !== 'LOG_TRUNCATED')
              ledger.problems.add(`the stored cursor is useless: ${page.error?.code}`);
            startOver();
          } else if (page.error) throw page.error;
          else {
            received.push(...page.records.map(({ value }) => value));
            cursor = page.cursor;
          }
        });
      },

      async check(site) {
        for (const record of await site.read<number>('orders'))
          await site.process(record, () => ledger.reached(record.value as number));
        return ledger.exactlyOnce('orders', received);
      },

      afterRestore() {
        wasRestored = true;
        startOver();
      },

      addPerson: (site) => personInLogs(site, ['orders'], 'customer-3'),

      async remove({ admin }) {
        startOver();
        previous = undefined;
        await admin.deleteTopics(['orders']);
      },
    };
  },
});
