import { int32 } from '../schema.ts';

/** Kafka's value for "authorized operations were not requested": the smallest int32. */
const NOT_REQUESTED = -0x8000_0000;

/** A bit mask of the operations that the caller is authorized to perform (KIP-430). */
export const authorizedOperations = () => int32().default(NOT_REQUESTED).optional();
