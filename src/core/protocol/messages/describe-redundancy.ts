import { api } from '../api.ts';
import { FEATURE_LEVEL } from '../feature-levels.ts';
import { array, int16, int32, string, struct } from '../schema.ts';

/** `count` is 0 unless the entry stands for topics that the caller may not describe. */
const affected = () => array(struct({ kind: string(), name: string(), count: int32() }));

/**
 * Returns what would be lost or stop if one node, machine or rack failed, according to all metadata that the controller
 * has committed. It covers every topic, and names only the topics and groups that the caller may describe.
 */
export const DescribeRedundancy = api({
  key: 10232,
  name: 'DescribeRedundancy',
  since: FEATURE_LEVEL.redundancyReports,
  access: [
    { operation: 'describe', on: 'cluster' },
    { operation: 'describe', on: 'topic', isDeferred: true },
    { operation: 'describe', on: 'group', isDeferred: true },
  ],
  request: struct({}),
  response: struct({
    errorCode: int16(),
    errorMessage: string().nullable(),
    impacts: array(struct({ node: int32(), lost: affected(), stopped: affected() })),
    domainImpacts: array(
      struct({
        domain: string(),
        name: string(),
        nodes: array(int32()),
        lost: affected(),
        stopped: affected(),
      }),
    ),
    advice: array(string()),
  }),
});
