/** What queues add to the admission of a produced batch. */

import { andThen } from '../../core/platform/maybe-promise.ts';
import { FEATURE_LEVEL } from '../../core/protocol/feature-levels.ts';
import { Produce } from '../../core/protocol/messages/produce.ts';
import {
  type FeatureSteps,
  type Next,
  type Outcome,
  optionsOf,
  type PartitionWrite,
} from '../../core/server/apis/produce-admission.ts';
import { sharedOnce } from '../../core/server/apis/validation/decompression-limiter.ts';
import { JobAccess } from '../access/job-access.ts';
import { changesInBatch, takesInstructions } from '../access/job-changes.ts';

export const QUEUE_STEPS: FeatureSteps = {
  identify(write, next) {
    const { context, from, found } = write.shared;
    write.access = found && JobAccess.forRecords(context, from, Produce.name, found);
    return next(write);
  },
  // Clients cancel delayed jobs, remove dead letters and run the job commands of a transaction by producing records.
  audit: (write, next) => (takesInstructions(write.topic) ? withAudit(write, next) : next(write)),
  append: (write, next) => (write.topic.config.delay ? appendDelayed(write) : next(write)),
};

function withAudit(write: PartitionWrite, next: Next): Outcome {
  const { context, from, request } = write.shared;
  if (context.audit.isExempt(from)) return next(write);
  write.decompressor = sharedOnce(write.decompressor);
  const batch = write.topic.config.delay ? write.batch : (write.converted ?? write.batch);
  const changes = changesInBatch(write.topic, batch, write.decompressor);
  if (changes.isEmpty) return next(write);
  return andThen(next(write), (result) => {
    for (const change of changes.after(result.errorCode, request.transactionalId ?? undefined))
      context.audit.changedData(Produce.name, from, change);
    return result;
  });
}

/** The scheduler checks the records of a delay topic against its index, and may replace the batch. */
function appendDelayed(write: PartitionWrite): Outcome {
  const { shared, topic, data } = write;
  const { replicas, scheduler } = shared.context;
  const { acks, timeoutMs } = shared.request;
  const { encoding, catalogueVersion = 0 } = shared.from.caller;
  return scheduler.produce(topic.id, {
    bytes: write.batch,
    decompressor: write.decompressor,
    onlyAdds: write.access?.onlyAdds === true,
    readsSkipped: acks !== 0 && encoding === 'websocket' && catalogueVersion >= FEATURE_LEVEL.shareGroups,
    append: (bytes, decided) =>
      replicas.produce(topic.id, data.index, [bytes], acks, timeoutMs, { ...optionsOf(write), ...decided }),
  });
}
