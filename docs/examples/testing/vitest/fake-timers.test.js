import { text } from 'odradek';
import { startCluster } from 'odradek/testing';
import { afterAll, afterEach, beforeAll, expect, test, vi } from 'vitest';
import { remind } from '../reminder.js';

let cluster;

beforeAll(async () => {
  cluster = await startCluster({ edition: 2027, topics: ['reminders'] });
});

afterEach(() => vi.useRealTimers());

afterAll(() => cluster.stop());

test('reminds of an order after an hour', async () => {
  vi.useFakeTimers();
  const client = cluster.client();
  remind(client.producer(), 'ada');
  vi.advanceTimersByTime(3_600_000);

  const consumer = client.consumer({ group: 'mail' });
  consumer.subscribe('reminders');
  for await (const { value } of consumer) {
    expect(text(value)).toBe('ada');
    break;
  }
});
