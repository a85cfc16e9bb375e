/** The error with which a log names corrupt offsets, so that a backup can continue after them. */

import { registerTwin } from '../../platform/process/twin-classes.ts';
import { KafkaError } from './errors.ts';

/** A range of offsets. `endOffset` is exclusive. */
export interface Gap {
  readonly baseOffset: number;
  readonly endOffset: number;
}

/** A read reached a corrupt range. */
export class CorruptRecords extends KafkaError implements Gap {
  readonly baseOffset: number;
  readonly endOffset: number;

  constructor({ baseOffset, endOffset }: Gap, reason: string, options?: ErrorOptions) {
    super('CORRUPT_MESSAGE', `the offsets ${baseOffset} to ${endOffset - 1} are corrupt: ${reason}`, options);
    this.baseOffset = baseOffset;
    this.endOffset = endOffset;
  }
}
registerTwin('CorruptRecords', CorruptRecords);
