/** The requests that the leader of a status topic serves. */

import type { MetadataImage, TopicImage } from '../../core/cluster/metadata/image.ts';
import { ERROR_CODE, KafkaError } from '../../core/protocol/errors/errors.ts';
import { FEATURE_LEVEL, requireLevel } from '../../core/protocol/feature-levels.ts';
import { denialOf } from '../../core/server/apis/auth/access-control.ts';
import type { BrokerContext } from '../../core/server/apis/context.ts';
import { serves } from '../../core/server/apis/serves.ts';
import { JobAccess } from '../access/job-access.ts';
import { addedBytesMax } from '../jobs/claims/adding.ts';
import { oldestAgeMs } from '../jobs/claims/statistics.ts';
import { countOf, pageOf } from '../jobs/claims/tracked-commands.ts';
import type { ReadJobs } from '../jobs/tracker.ts';
import { rejection } from '../jobs/verdicts.ts';
import { DescribeJobs, JOB_STATES, JOBS_LISTED_MAX, ListJobs } from '../protocol/messages/list-jobs.ts';
import { JOB_VERDICT, type JobResult, UpdateJobs } from '../protocol/messages/update-jobs.ts';

export const updateJobs = serves(UpdateJobs, async (context, request, from) => {
  const { image, catchUp, jobs } = context;
  const { topic: name, commands } = request;
  const isKnown = () => {
    const targets = image().topicByName(name)?.config.jobs?.targets;
    return targets && commands.every((command) => command.jobs.every(({ topic }) => targets.includes(topic)));
  };
  // The client may just have created the topic, or have added a target to it.
  if (!isKnown()) await catchUp.confirm();
  const topic = statusTopicOf(image(), name);
  if (!context.access.stampOf(from)) return await jobs.update(topic, commands);
  const onlyAdds = denialOf(UpdateJobs, context, request, from) !== undefined;
  const access = new JobAccess(context, from, UpdateJobs.name, name, onlyAdds);
  const denials = commands.map((command) => access.ofCommand(command));
  const response = await jobs.update(
    topic,
    commands.filter((_, at) => !denials[at]),
    (command, stored) => access.ofStoredJobs(command, stored),
  );
  let next = 0;
  const results = denials.map((denial) => {
    const result = denial ? rejection(denial) : (response.results[next++] as JobResult);
    // The token of another client's job would let an adder predict and take that client's next tokens.
    return onlyAdds && result.errorCode === ERROR_CODE.NONE && result.verdict === JOB_VERDICT.ignored
      ? { ...result, text: null }
      : result;
  });
  return { ...response, results };
});

export const describeJobs = serves(DescribeJobs, async (context, { topic, counted = [] }, from) => {
  // A key pattern implies DESCRIBE, but the counts include the jobs of other users.
  if (context.access.keyScope(from, 'describe', topic))
    throw new KafkaError(
      'TOPIC_AUTHORIZATION_FAILED',
      context.access.explain(
        from,
        'read',
        'topic',
        topic,
        ', but counting jobs requires a permission without a key pattern',
      ),
    );
  if (counted.length > 0) await context.jobs.untilWritesSettled(statusTopicOf(context.image(), topic).id);
  return await readJobs(context, topic, (table, claims, owner) => {
    const claimable = JOB_STATES.map((state) => countOf(claims.table.store, state));
    return {
      counts: JOB_STATES.map((state, at) => table.store.indexes[state].size + (claimable[at] ?? 0)),
      held: table.heldCount + countOf(claims.table.store, 'waiting'),
      missed: owner.countMissed(counted),
      claimable,
      workers: claims.workerCount,
      backlog:
        claims.table.store.outcomes && context.image().featureLevel >= FEATURE_LEVEL.allJobs
          ? {
              schedules: claims.table.store.schedules.size,
              oldestAgeMs: oldestAgeMs(claims.table.store),
              ...claims.table.store.outcomes.perMinute(),
            }
          : null,
      shortage: claims.table.store.rules.checkRoom()?.message ?? '',
      committedBytesMax:
        context.image().featureLevel >= FEATURE_LEVEL.committedJobs ? addedBytesMax(claims.table.store) : 0,
    };
  });
});

export const listJobs = serves(
  ListJobs,
  async (context, { topic, state: name, isNewestFirst, from, limit }) => {
    const state = JOB_STATES.find((each) => each === name);
    if (!state) throw new KafkaError('INVALID_REQUEST', `${JSON.stringify(name)} is not the state of a job`);
    if (limit < 1 || limit > JOBS_LISTED_MAX)
      throw new KafkaError('INVALID_REQUEST', `limit must be from 1 to ${JOBS_LISTED_MAX}`);
    if (from !== null && !/^-?\d{1,16} \S+$/.test(from))
      throw new KafkaError('INVALID_REQUEST', 'from must be the next of a previous page');
    return await readJobs(context, topic, (table, claims) =>
      pageOf(table, claims.table.store, state, { isNewestFirst, from, limit }),
    );
  },
);

async function readJobs<T>(
  { image, catchUp, jobs }: BrokerContext,
  name: string,
  read: ReadJobs<T>,
): Promise<T> {
  // A deposed leader would miss acknowledged commands.
  await catchUp.confirm();
  requireLevel(image(), FEATURE_LEVEL.jobRecords, 'this use of jobs requires');
  return await jobs.read(statusTopicOf(image(), name).id, read);
}

export function statusTopicOf(image: MetadataImage, name: string): TopicImage {
  const topic = image.topicByName(name);
  if (!topic) throw new KafkaError('UNKNOWN_TOPIC_OR_PARTITION', `there is no topic ${name}`);
  if (!topic.config.jobs)
    throw new KafkaError('INVALID_TOPIC_EXCEPTION', `${name} is not a status topic: it has no job.targets`);
  return topic;
}
