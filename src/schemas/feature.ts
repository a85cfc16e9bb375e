/** Connects the validation of schema ids to a node. The registry itself runs beside the node, as a client. */

import type { TopicImage } from '../core/cluster/metadata/sections/topics.ts';
import { KafkaError } from '../core/protocol/errors/errors.ts';
import type { Next, Outcome, PartitionWrite } from '../core/server/apis/produce-admission.ts';
import type { Feature } from '../core/server/feature.ts';
import { SchemaValidator } from './validation/schema-validator.ts';

declare module '../core/server/apis/context.ts' {
  interface FeatureContext {
    readonly schemaValidator: SchemaValidator;
  }
}

export const SCHEMA_VALIDATION: Feature = {
  produceSteps: { validate: validateSchemas },
  attach: ({ ports, context: { decompression } }) => ({
    context: { schemaValidator: new SchemaValidator({ ...ports('requests'), decompression }) },
  }),
};

function validateSchemas(write: PartitionWrite, next: Next): Outcome {
  const { context, from, found } = write.shared;
  return found && context.schemaValidator.concerns(found, from.caller)
    ? validated(write, found, next)
    : next(write);
}

function validated(write: PartitionWrite, topic: TopicImage, next: Next): Outcome {
  const { shared, data, decompressor } = write;
  const batch = {
    topic,
    partition: data.index,
    bytes: write.scoped instanceof KafkaError ? undefined : data.records[0],
    caller: shared.from.caller,
    decompressor,
  };
  return shared.context.schemaValidator.admit(batch, (validation) => {
    write.decompressor = validation.decompressor;
    write.rejection ??= validation.rejection;
    return next(write);
  });
}
