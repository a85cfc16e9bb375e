import { redundancyOf } from '../../../cluster/metadata/redundancy.ts';
import { ERROR_CODE, errorFor } from '../../../protocol/errors/errors.ts';
import { DescribeQuorum } from '../../../protocol/messages/describe-quorum.ts';
import { DescribeRedundancy } from '../../../protocol/messages/describe-redundancy.ts';
import { failureAdvice } from '../../../protocol/recovery/failure-advice.ts';
import { type Affected, failureImpacts } from '../../../protocol/recovery/failure-impact.ts';
import { votersLost } from '../../../protocol/recovery/voter-states.ts';
import { deferredPermission } from '../auth/access-control.ts';
import { serves } from '../serves.ts';

const QUORUM_TIMEOUT_MS = 5_000;

/**
 * Reports the impact of a failure. The node that knows the caller's permissions does the work, after it has applied all
 * metadata that the controller has committed. So the names of hidden topics are never sent, and the controller is spared.
 */
export const describeRedundancy = serves(DescribeRedundancy, async (context, _request, from) => {
  const { controller } = context;
  await context.catchUp.confirm();
  const quorum =
    controller.controllerId() === context.nodeId
      ? context.describeQuorum()
      : await controller.send(DescribeQuorum, {}, QUORUM_TIMEOUT_MS);
  if (quorum.errorCode !== ERROR_CODE.NONE) throw errorFor(quorum.errorCode, quorum.errorMessage);
  const voters = quorum.currentVoters.map(({ replicaId }) => replicaId);
  const mayDescribe = deferredPermission(DescribeRedundancy, 'describe', context, from);
  const mayDescribeGroup = deferredPermission(DescribeRedundancy, 'describe', context, from, 'group');
  const known = redundancyOf(context.image(), voters, mayDescribe);
  const state = {
    ...known,
    lostVoters: votersLost(quorum),
    isGroup: (id: string) => known.isGroup(id) && (mayDescribeGroup?.(id) ?? true),
  };
  const found = failureImpacts(state);
  return {
    errorCode: ERROR_CODE.NONE,
    errorMessage: null,
    impacts: found.impacts.map(({ node, lost, stopped }) => ({
      node,
      lost: toWire(lost),
      stopped: toWire(stopped),
    })),
    domainImpacts: found.domainImpacts.map(({ domain, name, nodes, lost, stopped }) => ({
      domain,
      name,
      nodes: [...nodes],
      lost: toWire(lost),
      stopped: toWire(stopped),
    })),
    advice: failureAdvice(state, found),
  };
});

const toWire = (affected: readonly Affected[]) =>
  affected.map(({ kind, name, count = 0 }) => ({ kind, name, count }));
