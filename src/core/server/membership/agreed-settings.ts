/** Compares this node's settings with those that the other nodes have reported, and provides the safe values. */

import type { UserRules } from '../../cluster/controller/access/scram-users.ts';
import type { MetadataImage } from '../../cluster/metadata/image.ts';
import type { Logger, Meter } from '../../platform/ports.ts';
import {
  areSameSettings,
  type ReportedSettings,
  type SettingValue,
  type ShownDifference,
} from '../../protocol/messages/node-settings.ts';
import {
  type AppliedConfig,
  type DifferingSetting,
  differencesOf,
  type NodeValues,
  settingsOf,
  withSafeValues,
} from '../config/compared-settings.ts';
import type { NodeConfig } from '../config/config.ts';
import { userRulesOf } from '../config/security-settings.ts';
import { SERVER_METRICS } from '../metrics.ts';
import type { NodeService } from '../node-service.ts';
import { erasureOf } from '../partitions/erasure.ts';

interface AgreedSettingsOptions {
  readonly config: NodeConfig;
  readonly logger: Logger;
  readonly meter: Meter | undefined;
  readonly incarnationId: string;
  image(): MetadataImage;
}

interface Comparison {
  readonly reports: MetadataImage['nodeSettings'];
  readonly isCurrent: boolean;
  readonly differences: readonly DifferingSetting[];
  readonly config: AppliedConfig;
}

const SHOWN_LENGTH_MAX = 300;

function shown(value: SettingValue): string {
  const text = value.length === 0 ? 'unset' : value.join(',');
  return text.length > SHOWN_LENGTH_MAX ? `${text.slice(0, SHOWN_LENGTH_MAX)}...` : text;
}

const valuesOf = (settings: ReportedSettings): NodeValues =>
  new Map(settings.map(({ name, value }) => [name, value]));

export class AgreedSettings implements NodeService {
  /** The values that this node reports. */
  readonly own: ReturnType<typeof settingsOf>;
  readonly #options: AgreedSettingsOptions;
  /** This node's config, with the defaults that depend on the edition filled in. */
  readonly #config: NodeConfig;
  #isKnown = false;
  #comparison: Comparison | undefined;
  #lastLogged: Comparison | undefined;
  /** The logged values of each setting that differs. */
  #logged = new Map<string, string>();

  constructor(options: AgreedSettingsOptions) {
    this.#options = options;
    const { config } = options;
    this.#config = {
      ...config,
      erasureDeadlineMs: erasureOf(config)?.deadlineMs ?? 0,
      jobErrorsForEndUsers:
        config.jobErrorsForEndUsers ?? (config.edition === undefined ? undefined : 'public'),
    };
    this.own = settingsOf(this.#config);
    options.meter?.onScrape((sample) => {
      for (const { setting, values } of this.differences) {
        const others = values.filter(({ nodeIds }) => !nodeIds.includes(config.nodeId));
        sample(SERVER_METRICS.settingDiffers, others.flatMap(({ nodeIds }) => nodeIds).length, setting);
      }
    });
  }

  /**
   * False from the start of the node until it has the current values of the others. Until then it must not delete by
   * `config`, or let a client change anything through other nodes.
   */
  get isKnown(): boolean {
    return this.#isKnown;
  }

  /** This node's config with the safe value of each setting that differs. The object changes only with the reports. */
  get config(): AppliedConfig {
    return this.#compare().config;
  }

  /** The values to send with a heartbeat, unless the metadata already has them. */
  get unreported(): ReturnType<typeof settingsOf> {
    const stored = this.#options.image().nodeSettings.get(this.#config.nodeId);
    return areSameSettings(this.own, stored) ? [] : this.own;
  }

  get differences(): readonly ShownDifference[] {
    if (!this.#isKnown) return [];
    return this.#compare().differences.map(({ setting, values }) => ({
      setting,
      values: values.map(({ value, nodeIds }) => ({ value: shown(value), nodeIds })),
    }));
  }

  /** True if all nodes have the edition, which may then change existing topics. */
  get hasEdition(): boolean {
    return this.#config.edition !== undefined && !this.#differs(/^edition$/);
  }

  /** Grants are removed with their user only if every node would remove them. */
  get userRules(): UserRules {
    const { endsReplacedSessions, removesGrants } = userRulesOf(this.config);
    const isDisputed = this.#differs(/^edition$|\.(allowEveryoneIfNoAclFound|clientCertificates)$/);
    return { endsReplacedSessions, removesGrants: removesGrants && !isDisputed };
  }

  /** Returns a function that derives a value from `config`, and derives it again only when `config` has changed. */
  derived<Value>(derive: (config: AppliedConfig) => Value): () => Value {
    let last: { readonly config: NodeConfig; readonly value: Value } | undefined;
    return () => {
      const { config } = this;
      if (last?.config !== config) last = { config, value: derive(config) };
      return last.value;
    };
  }

  onApplied(): void {
    const { image, incarnationId, logger } = this.#options;
    // An image with this process's registration has all that was committed before it started.
    this.#isKnown ||= image().broker(this.#config.nodeId)?.incarnationId === incarnationId;
    if (!this.#isKnown || this.#compare() === this.#lastLogged) return;
    this.#lastLogged = this.#compare();
    const logged = new Map<string, string>();
    for (const difference of this.differences) {
      const values = JSON.stringify(difference.values);
      logged.set(difference.setting, values);
      if (this.#logged.get(difference.setting) !== values)
        logger.warn(difference, 'A setting differs between nodes; give it the same value on all of them');
    }
    for (const setting of this.#logged.keys())
      if (!logged.has(setting)) logger.info({ setting }, 'A setting no longer differs between nodes');
    this.#logged = logged;
  }

  #differs(pattern: RegExp): boolean {
    return this.#compare().differences.some(({ setting }) => pattern.test(setting));
  }

  #compare(): Comparison {
    const reports = this.#options.image().nodeSettings;
    const isCurrent = this.#isKnown;
    if (this.#comparison?.reports === reports && this.#comparison.isCurrent === isCurrent)
      return this.#comparison;
    const own = valuesOf(this.own);
    const nodes = new Map(Array.from(reports, ([id, settings]) => [id, valuesOf(settings)] as const));
    // The metadata may still have the values of this node's previous process.
    nodes.set(this.#config.nodeId, own);
    const differences = differencesOf(nodes);
    const config = withSafeValues(this.#config, differences, { own, nodes: [...nodes.values()], isCurrent });
    this.#comparison = { reports, isCurrent, differences, config };
    return this.#comparison;
  }
}
