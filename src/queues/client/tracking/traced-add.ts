/** Tracked jobs bypass the producer, so this gives them the `send` span and the trace context that it would. */

import type { ClientRuntime } from '../../../core/client/cluster/rpc.ts';
import { asError } from '../../../core/platform/as-error.ts';
import type { JobCommandInput } from '../../protocol/messages/update-jobs.ts';

const NO_DELIVERY = { delivered() {}, failed() {} };

/** Calls `send` with a command whose jobs carry the context of one new span, which ends with the call. */
export function tracedAdd<T>(
  { tracer }: ClientRuntime,
  command: JobCommandInput,
  send: (command: JobCommandInput) => Promise<T>,
): Promise<T> {
  if (!tracer) return send(command);
  const { jobs = [] } = command;
  const { records, delivery } = tracer.send(
    jobs.map(({ topic, key, value, headers = [] }) => ({ topic, key, value, serializedHeaders: headers })),
    NO_DELIVERY,
  );
  const traced = jobs.map((job, at) => ({ ...job, headers: records[at]?.serializedHeaders ?? [] }));
  return (async () => {
    try {
      const result = await send({ ...command, jobs: traced });
      for (const [at, { topic }] of jobs.entries()) delivery.delivered(at, topic, -1, -1, -1);
      return result;
    } catch (error) {
      for (const at of jobs.keys()) delivery.failed(at, asError(error));
      throw error;
    }
  })();
}
