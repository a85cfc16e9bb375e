/** The gauges of mirrors and planned switches, which the active controller reports. */

import type { MetadataImage } from '../../core/cluster/metadata/image.ts';
import { gauge } from '../../core/platform/metrics/declare.ts';
import type { Sample } from '../../core/platform/ports.ts';
import { FREEZE_STATE, freezeStateName } from '../../core/protocol/messages/freeze.ts';
import { isTopicNote, lagSecondsOf, MIRROR_STATE } from '../protocol/messages/mirror.ts';

export const MIRROR_METRICS = {
  switchSeconds: gauge('odradek_switch_seconds', {
    labels: ['state'],
    help: 'Time since a planned switch stopped deliveries on this cluster. It is absent once the switch has ended. Reported by the active controller',
    worry: 'it exceeds a minute: run `odradek mirror promote` again, or add `--cancel`',
  }),
  mirrorLagRecords: gauge('odradek_mirror_lag_records', {
    labels: ['mirror', 'topic'],
    help: 'Offsets of the source that a mirrored topic lacked at the last report of its mirror. Reported by the active controller',
    worry: 'it keeps growing',
  }),
  mirrorLagSeconds: gauge('odradek_mirror_lag_seconds', {
    labels: ['mirror', 'topic'],
    help: 'Time since a mirrored topic was last known to have all records of its source. It also grows while no mirror process runs. Reported by the active controller',
    worry: 'it exceeds the time for which you can afford to lose records',
  }),
  mirrorProblems: gauge('odradek_mirror_topic_problems', {
    labels: ['mirror', 'topic', 'kind'],
    help: '1 if a mirrored topic has `stopped`, is `retrying` after a failure, or has a `warning` about missed records. Reported by the active controller',
    worry: 'it is 1: `odradek mirror status` shows the cause',
  }),
  mirrorNotes: gauge('odradek_mirror_not_copied', {
    labels: ['mirror', 'kind'],
    help: 'Selected topics (`topic`), and configs or groups (`other`), that a mirror cannot copy at present. Reported by the active controller',
    worry: 'it grows: `odradek mirror status` lists them',
  }),
} as const;

/** Reports the planned switch that is in progress, if there is one. */
export function sampleFreezes(image: MetadataImage, wallMs: number, sample: Sample): void {
  const freeze = image.freezes.find(({ state }) => state < FREEZE_STATE.moved);
  if (freeze)
    sample(
      MIRROR_METRICS.switchSeconds,
      Math.max(0, wallMs - freeze.startedMs) / 1000,
      freezeStateName(freeze.state),
    );
}

/** Reports the mirrors. The cluster does so, because a mirror process that is down cannot report its lag. */
export function sampleMirrors(image: MetadataImage, wallMs: number, sample: Sample): void {
  for (const { name, notes } of image.mirrors.values()) {
    const topics = notes.filter(isTopicNote).length;
    sample(MIRROR_METRICS.mirrorNotes, topics, name, 'topic');
    sample(MIRROR_METRICS.mirrorNotes, notes.length - topics, name, 'other');
  }
  for (const topic of image.mirrorTopics.values()) {
    if (topic.state === MIRROR_STATE.promoted || image.topics.get(topic.topicId)?.deleteAtMs) continue;
    const labels = [topic.mirror, image.topics.get(topic.topicId)?.name ?? ''];
    const isStopped = topic.state !== MIRROR_STATE.mirroring;
    sample(MIRROR_METRICS.mirrorLagRecords, topic.lagRecords, ...labels);
    sample(MIRROR_METRICS.mirrorLagSeconds, lagSecondsOf(topic, wallMs), ...labels);
    sample(MIRROR_METRICS.mirrorProblems, Number(isStopped), ...labels, 'stopped');
    sample(MIRROR_METRICS.mirrorProblems, Number(!isStopped && topic.problem !== ''), ...labels, 'retrying');
    sample(MIRROR_METRICS.mirrorProblems, Number(topic.warnings.length > 0), ...labels, 'warning');
  }
}
