import { ProbeNode } from '../../../protocol/messages/probe-node.ts';
import { serves } from '../serves.ts';

export const probeNode = serves(ProbeNode, ({ prober }, { brokerId }) => ({
  errorCode: 0,
  isUnreachable: prober.onProbe(brokerId),
}));
