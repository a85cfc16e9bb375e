import { ERROR_CODE } from '../../../protocol/errors/errors.ts';
import {
  CreateTopics,
  type CreateTopicsRequest,
  type CreateTopicsResponse,
} from '../../../protocol/messages/create-topics.ts';
import { deferredPermission } from '../auth/access-control.ts';
import { forwardedToController } from '../forward.ts';
import type { ServedApi } from '../serves.ts';
import { withAdoptedId } from '../topic-adoption.ts';

const forwarded = forwardedToController(CreateTopics);

/**
 * Creates topics. The response omits a topic's configs unless the caller is authorized to describe them
 * (KIP-525). If creation failed, the partition count and replication factor may be hidden too.
 */
export const createTopics: ServedApi = {
  ...forwarded,
  async handler(context, request, from) {
    const given = request as CreateTopicsRequest;
    const wanted = context.config.createTopicsOnUse
      ? { ...given, topics: given.topics.map((topic) => withAdoptedId(context, topic)) }
      : given;
    const response = (await forwarded.handler(context, wanted, from)) as CreateTopicsResponse;
    const mayDescribeConfigs = deferredPermission(CreateTopics, 'describeConfigs', context, from);
    const mayDescribe = deferredPermission(CreateTopics, 'describe', context, from);
    if (!mayDescribeConfigs || !mayDescribe) return response;
    const topics = response.topics.map((topic) => {
      if (!topic.configs || mayDescribeConfigs(topic.name)) return topic;
      const hidden = { ...topic, configs: null, topicConfigErrorCode: ERROR_CODE.TOPIC_AUTHORIZATION_FAILED };
      const mayKnowSize = topic.errorCode === ERROR_CODE.NONE || mayDescribe(topic.name);
      return mayKnowSize ? hidden : { ...hidden, numPartitions: -1, replicationFactor: -1 };
    });
    return { ...response, topics };
  },
};
