/** Decides whether a process may register under a broker id, and how much of the broker's data it lacks. */

import { addressText } from '../../../platform/text/address.ts';
import { KafkaError } from '../../../protocol/errors/errors.ts';
import type { BrokerRegistrationRequest } from '../../../protocol/messages/broker-registration.ts';
import type { BrokerImage, MetadataImage } from '../../metadata/image.ts';
import type { Loss } from '../partitions/partitions.ts';

/** What the controller knows about the process that registered last: it is `unheard` until its first heartbeat. */
export type Presence = 'gone' | 'unheard' | 'live';

/** @throws KafkaError if an operator has removed the node, or if the process that has its id may still run */
export function checkRegistration(
  image: MetadataImage,
  request: BrokerRegistrationRequest,
  presence: Presence,
): void {
  const { brokerId, directoryId } = request;
  if (image.removedBrokers.get(brokerId) === directoryId)
    throw new KafkaError(
      'INVALID_REGISTRATION',
      `node ${brokerId} was removed from the cluster; shut it down, or run "odradek cluster add ${brokerId}"`,
    );
  const before = image.brokers.get(brokerId);
  if (!before || presence === 'gone') return;
  const isSameDirectory = before.directoryId === directoryId;
  if (isSameDirectory && isRestart(before, request, presence)) return;
  const [listener] = before.listeners;
  const where = listener ? ` at ${addressText(listener.host, listener.port)}` : '';
  throw new KafkaError(
    'DUPLICATE_BROKER_REGISTRATION',
    isSameDirectory
      ? `broker id ${brokerId} is in use by a live broker${where}, which runs on a copy of this data directory`
      : `broker id ${brokerId} is in use by a live broker with another directory${where}`,
  );
}

/**
 * True if the process has evidently replaced the registered one, so that it need not wait for that one's session to
 * expire. Any other process may be a twin on a copy of the data directory.
 */
function isRestart(before: BrokerImage, request: BrokerRegistrationRequest, presence: Presence): boolean {
  // A broker that has completed a controlled shutdown serves nothing until it registers again.
  if (before.fenced && before.inControlledShutdown) return true;
  const isSameAddress = request.listeners.some(({ host, port }) =>
    before.listeners.some((each) => each.host === host && each.port === port),
  );
  // After a clean shutdown, or without a reboot, the lock on the directory shows that the old process has exited.
  return isSameAddress && !isOutdated(before, request) && (request.cleanShutdown || presence === 'unheard');
}

/** True if the log directory has missed the broker's last run, as an old copy or an empty directory has. */
export function isOutdated({ runId }: BrokerImage, { runIds }: BrokerRegistrationRequest): boolean {
  return runId !== undefined && runIds?.includes(runId) === false;
}

/**
 * Determines how much data a restarted broker has lost. A new or outdated directory may lack any record. An unclean
 * shutdown may have lost unsynced writes.
 */
export function lossOf(before: BrokerImage, request: BrokerRegistrationRequest): Loss {
  if (before.directoryId !== request.directoryId || isOutdated(before, request)) return 'all';
  if (request.lostJournal) return 'journaled';
  return request.cleanShutdown ? 'none' : 'unsynced';
}
