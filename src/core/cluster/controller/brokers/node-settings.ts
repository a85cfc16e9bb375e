/** Stores the settings that brokers report, so that every node can compare them with its own. */

import { FEATURE_LEVEL } from '../../../protocol/feature-levels.ts';
import { areSameSettings, type ReportedSettings } from '../../../protocol/messages/node-settings.ts';
import type { Decision } from '../draft.ts';

interface Report {
  readonly brokerId: number;
  /** Only a registration has it. A heartbeat has been checked against the broker epoch. */
  readonly incarnationId?: string;
  readonly settings?: ReportedSettings | undefined;
}

export class SettingReports {
  /** The reports that the metadata may lack, by broker id. They wait here until the feature level allows them. */
  readonly #pending = new Map<number, { readonly epoch: number; readonly settings: ReportedSettings }>();

  /**
   * Adds the pending reports to a decision. A node's values are therefore in the entry that registers it, or in the
   * entry that raises the feature level, and no image has a node with unknown values.
   */
  record<Response>(decision: Decision<Response>, report?: Report): Decision<Response> {
    const { draft } = decision;
    const sender = report && draft.image.broker(report.brokerId);
    if (
      sender &&
      report.settings?.length &&
      (report.incarnationId ?? sender.incarnationId) === sender.incarnationId
    )
      this.#pending.set(sender.id, { epoch: sender.epoch, settings: report.settings });
    if (draft.image.featureLevel < FEATURE_LEVEL.comparedSettings) return decision;
    const recordCount = draft.records.length;
    for (const [brokerId, { epoch, settings }] of this.#pending) {
      const isOutdated = draft.image.broker(brokerId)?.epoch !== epoch;
      if (isOutdated || areSameSettings(settings, draft.image.nodeSettings.get(brokerId)))
        this.#pending.delete(brokerId);
      else draft.push({ type: 'NodeSettings', brokerId, settings });
    }
    return draft.records.length === recordCount ? decision : { ...decision, immediate: false };
  }
}
