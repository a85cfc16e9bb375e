import { type ErrorName, KafkaError } from './errors.ts';

/** Names the records for which a whole batch is refused, so that a client can send the others again (KIP-467). */
export class InvalidRecords extends KafkaError {
  /** The positions of these records in the batch; only the first ones, if there are many. */
  readonly indexes: readonly number[];
  /** The fault of each of them. */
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
