/** Applies a client's edition to the options of an application's consumer. */

import { withEdition } from '../../platform/editions.ts';
import { ClientError } from '../errors.ts';
import type { ConsumerOptions } from './options.ts';

/** @throws ClientError `INVALID_CONFIG` if a group has two different starts */
export function consumerOptionsFor(edition: number | undefined, given: ConsumerOptions): ConsumerOptions {
  const options = withEdition(edition, 'consumer', withEdition(edition, 'readers', given));
  const { group, from, autoOffsetReset } = options;
  if (edition === undefined || group === undefined) return options;
  if (from !== 'earliest' && from !== 'latest') return withEdition(edition, 'group', options);
  if ((autoOffsetReset ?? from) !== from)
    throw new ClientError(
      'INVALID_CONFIG',
      'consumer: with a group, from and autoOffsetReset both choose the start of a new group; remove from',
    );
  return { ...options, from: 'committed', autoOffsetReset: from };
}
