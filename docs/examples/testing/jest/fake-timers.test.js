import { text } from 'odradek';
import { startCluster } from 'odradek/testing';
import { remind } from '../reminder.js';

// In ES modules, `jest` is not a global.
const { jest } = import.meta;
let cluster;

beforeAll(async () => {
  cluster = await startCluster({ edition: 2027, topics: ['reminders'] });
});

afterEach(() => jest.useRealTimers());

afterAll(() => cluster.stop());

test('reminds of an order after an hour', async () => {
  jest.useFakeTimers();
  const client = cluster.client();
  remind(client.producer(), 'ada');
  jest.advanceTimersByTime(3_600_000);

  const consumer = client.consumer({ group: 'mail' });
  consumer.subscribe('reminders');
  for await (const { value } of consumer) {
    expect(text(value)).toBe('ada');
    break;
  }
});
