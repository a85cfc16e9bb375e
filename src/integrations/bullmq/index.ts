/**
 * A backend for BullMQ 6. Its `Queue`, `Worker`, `QueueEvents` and `FlowProducer` then keep their jobs in Odradek.
 * @packageDocumentation
 */

export { type BullMqBackendOptions, odradekBackend } from './factory.ts';
export { queueNameOf } from './names.ts';
