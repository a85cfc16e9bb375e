/** Reads from the configs of brokers what they disagree on, settings and the time, and words it for operators. */

import { CLOCK_AGREED, CLOCK_SKEW, DIFFERING_SETTING } from '../../../protocol/messages/node-settings.ts';
import type { BrokerHealth, ClusterHealth, SettingDifference } from '../operation-types.ts';

type Configs = readonly { readonly name: string; readonly value: string | null }[];
type BrokerClock = Pick<BrokerHealth, 'clockSkewMs' | 'isTimeAgreed'>;

/** Returns what is wrong with the clock of a broker. */
export function clockOf(configs: Configs = []): BrokerClock {
  const skew = configs.find(({ name }) => name === CLOCK_SKEW)?.value;
  const isDisputed = configs.some(({ name, value }) => name === CLOCK_AGREED && value === 'false');
  return { ...(skew && { clockSkewMs: Number(skew) }), ...(isDisputed && { isTimeAgreed: false }) };
}

/** Each broker reports the differences of the whole cluster, including the nodes that are down. */
export function differingSettingsIn(configs: Iterable<Configs>): SettingDifference[] {
  const found = new Map<string, SettingDifference>();
  for (const { name, value } of [...configs].flat()) {
    if (!name.startsWith(DIFFERING_SETTING) || value === null) continue;
    found.set(name, { setting: name.slice(DIFFERING_SETTING.length), values: JSON.parse(value) });
  }
  return [...found.values()];
}

export interface Disagreement {
  readonly what: string;
  /** The consequence and the remedy. */
  readonly next: string;
}

/** Qualifies the claim that the failure of a node loses nothing. */
export const WHILE_DISAGREEING =
  'The replicas tolerate the failure of any one node, but the nodes disagree on settings or on the time. Correct that first.';

const nodesText = (ids: readonly number[]): string => `node${ids.length === 1 ? '' : 's'} ${ids.join(', ')}`;

const UNITS = [
  ['days', 86_400_000],
  ['hours', 3_600_000],
  ['minutes', 60_000],
] as const;

function skewText(skewMs: number): string {
  const sizeMs = Math.abs(skewMs);
  const [unit, unitMs] = UNITS.find(([, ms]) => sizeMs >= 1.95 * ms) ?? ['seconds', 1000];
  return `${Math.round(sizeMs / unitMs)} ${unit} ${skewMs > 0 ? 'ahead' : 'behind'}`;
}

export function disagreementsOf({
  brokers,
  differingSettings = [],
}: Pick<ClusterHealth, 'differingSettings'> & {
  readonly brokers: readonly (BrokerClock & { readonly id: number })[];
}): Disagreement[] {
  const unagreed = brokers.filter(({ isTimeAgreed }) => isTimeAgreed === false).map(({ id }) => id);
  const found: Disagreement[] = [];
  if (unagreed.length > 0 && brokers.length === 1)
    found.push({
      what: 'The time has jumped, or the node was off for hours',
      next: 'Retention, expiry and erasure wait for up to 10 minutes. Correct the clock if it is wrong.',
    });
  else if (unagreed.length > 0)
    found.push({
      what: `No majority of the clocks confirms the time, according to ${nodesText(unagreed)}`,
      next: 'Retention, expiry, erasure and delayed jobs may wait. Start the nodes that are down, and check the time synchronization (NTP) of all.',
    });
  // Of three different clocks, the nodes follow the middle one.
  else if (2 * brokers.filter(({ clockSkewMs }) => clockSkewMs).length > brokers.length)
    found.push({
      what: 'The clocks of the nodes have no majority',
      next: "The cluster's time may be wrong. Check the time synchronization (NTP) of every node.",
    });
  for (const { id, clockSkewMs } of brokers)
    if (clockSkewMs)
      found.push({
        what: `The clock of node ${id} is ${skewText(clockSkewMs)}`,
        next: unagreed.includes(id)
          ? 'The time with which it is compared is unconfirmed, and may be the wrong one.'
          : "The node uses the cluster's time instead. Check its time synchronization (NTP).",
      });
  for (const { setting, values } of differingSettings)
    found.push({
      what: `The setting ${setting} differs: ${values.map(({ value, nodeIds }) => `${value} on ${nodesText(nodeIds)}`).join('; ')}`,
      next: 'Set the same value on every node, and restart the nodes that you change.',
    });
  return found;
}
