import { registerTwin } from '../../platform/process/twin-classes.ts';
import { type ErrorName, KafkaError } from './errors.ts';

/**
 * Identifies the records that caused a batch to be rejected, so that the client can resend the others
 * (KIP-467).
 */
export class InvalidRecords extends KafkaError {
  /** The indexes of the invalid records in the batch. A long list is truncated. */
  readonly indexes: readonly number[];
  /** The error message for each entry of `indexes`. */
  readonly faults: readonly string[];

  constructor(
    code: ErrorName,
    indexes: readonly number[],
    fault: string,
    count: number | string = indexes.length,
    faults = indexes.map(() => fault),
  ) {
    super(code, `${fault} (record ${indexes[0]} of the batch, ${count} in all)`);
    this.indexes = indexes;
    this.faults = faults;
  }
}
registerTwin('InvalidRecords', InvalidRecords);
