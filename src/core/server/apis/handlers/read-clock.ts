import { ReadClock } from '../../../protocol/messages/read-clock.ts';
import { serves } from '../serves.ts';

export const readClock = serves(ReadClock, ({ clocks }, { nodeId }) => ({
  errorCode: 0,
  ...clocks.onRead(nodeId),
}));
