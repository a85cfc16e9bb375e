import { inspect } from 'node:util';
import { expect, test } from 'vitest';
import {
  ClientError,
  DeliveryError,
  LogTruncationError,
  OffsetResetError,
} from '../../../src/core/client/errors.ts';
import { SendManyError } from '../../../src/core/client/producer/delivery.ts';
import { KafkaError } from '../../../src/core/protocol/errors/errors.ts';

const cause = new KafkaError('NOT_ENOUGH_REPLICAS');
const at = { topic: 't', partition: 0, maybeWritten: false, retriable: true, cause };

test.each([
  cause,
  new ClientError('CLOSED', 'the client is closed'),
  new DeliveryError('DELIVERY_TIMEOUT', 'late', at),
  new SendManyError([cause], cause),
  new LogTruncationError('t', 0, 5, 3),
  new OffsetResetError('NO_OFFSET', 't', 0, 'no offset'),
])('an uncaught $name prints its advice, and that of its cause', (error) => {
  // Node.js prints an uncaught error as `inspect` does.
  const printed = inspect(error);
  for (let each: unknown = error; each instanceof Error; each = each.cause)
    expect(printed).toContain((each as ClientError).advice);
});
