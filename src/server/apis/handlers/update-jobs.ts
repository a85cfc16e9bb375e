import { KafkaError } from '../../../protocol/errors.ts';
import { UpdateJobs } from '../../../protocol/messages/update-jobs.ts';
import { serves } from '../serves.ts';

export const updateJobs = serves(UpdateJobs, async ({ image, catchUp, jobs }, { topic: name, commands }) => {
  const isKnown = () => {
    const targets = image().topicByName(name)?.config.jobs?.targets;
    return targets && commands.every((command) => command.jobs.every(({ topic }) => targets.includes(topic)));
  };
  // The client may just have created the topic, or have added a target to it.
  if (!isKnown()) await catchUp.confirm();
  const topic = image().topicByName(name);
  if (!topic) throw new KafkaError('UNKNOWN_TOPIC_OR_PARTITION', `there is no topic ${name}`);
  if (!topic.config.jobs)
    throw new KafkaError('INVALID_TOPIC_EXCEPTION', `${name} is not a status topic: it has no job.targets`);
  return await jobs.update(topic, commands);
});
