import { ZERO_UUID } from '../../../protocol/bytes/uuid.ts';
import { KafkaError } from '../../../protocol/errors/errors.ts';
import { DeleteTopics } from '../../../protocol/messages/delete-topics.ts';
import { ARRAY_LENGTH_MAX } from '../../../protocol/schema.ts';
import { forwardedToController } from '../forward.ts';

/** Deletes topics. Older Kafka versions send only names, which are forwarded with a zero topic id. */
export const deleteTopics = forwardedToController(DeleteTopics, ({ topics, topicNames, timeoutMs }) => {
  if (topics.length + topicNames.length > ARRAY_LENGTH_MAX)
    throw new KafkaError('INVALID_REQUEST', `a request can delete at most ${ARRAY_LENGTH_MAX} topics`);
  const named = topicNames.map((name) => ({ name, topicId: ZERO_UUID }));
  return { topics: [...topics, ...named], timeoutMs };
});
