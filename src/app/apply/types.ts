/** What the planner receives and returns, and the error of `apply`. */

import type { AclEntry, NewTopic } from '../../core/client/admin/types.ts';
import { registerTwin } from '../../core/platform/process/twin-classes.ts';
import type { QueueModel, ScheduleModel, TopicModel } from '../model.ts';
import type { Mark, MarkedGrant, MarkedPart } from './mark.ts';

/** What the user has permitted beyond harmless changes. */
export interface Consent {
  /** Takes over existing resources that belong to no application. */
  readonly adopt?: boolean | undefined;
  /** Old instances have stopped, so their grants are revoked. With `deleteData`, undeclared parts are deleted. */
  readonly prune?: boolean | undefined;
  /** Permits changes that delete records, such as a lower retention. */
  readonly deleteData?: boolean | undefined;
  /** Permits more partitions, which moves keys. */
  readonly moveKeys?: boolean | undefined;
}

export interface DeclaredPart {
  readonly part: MarkedPart;
  readonly topic?: TopicModel;
  readonly queue?: QueueModel;
  readonly schedule?: ScheduleModel;
  /** Whether the application reads an external topic as a table. */
  readonly isCompacted?: boolean;
}

export interface Declared {
  readonly name: string;
  readonly principal: string;
  readonly issuer: string | undefined;
  readonly parts: readonly DeclaredPart[];
  readonly grants: readonly MarkedGrant[];
}

interface ObservedConfig {
  readonly value: string;
  /** The value after a reset. It is present only if the resource sets the config itself. */
  readonly fallback?: string | undefined;
}

export type ObservedConfigs = ReadonlyMap<string, ObservedConfig>;

export interface ObservedTopic {
  readonly topicId: string;
  readonly partitions: number;
  readonly replicationFactor: number;
  /** The queue that the topic belongs to. */
  readonly queue?: string | undefined;
  /** Read only for declared topics. */
  readonly configs?: ObservedConfigs | undefined;
  /** True if no record was ever written. Read only for marked topics without an id, and for new views and tables. */
  readonly isUnused?: boolean;
}

export interface Observed {
  readonly marks: readonly Mark[];
  readonly topics: ReadonlyMap<string, ObservedTopic>;
  readonly groups: ReadonlyMap<string, { readonly isActive: boolean }>;
  /** The group configs of each declared queue. */
  readonly settings: ReadonlyMap<string, ObservedConfigs>;
  /** The result of `scheduleText`, by queue and id. */
  readonly schedules: ReadonlyMap<string, ReadonlyMap<string, string>>;
  /** Undefined if the cluster has no ACLs. */
  readonly acls: readonly AclEntry[] | undefined;
}

export interface Change {
  readonly name: string;
  readonly from: string | undefined;
  readonly to: string;
  readonly isReset: boolean;
}

/** Records that a step deletes or copies. */
export interface Affected {
  readonly topic: string;
  /** Set if the newer records stay. */
  readonly olderThanMs?: number | undefined;
}

export interface Count {
  /** What is counted, such as `dead letters`. */
  readonly of: string;
  /** Null if the cluster did not respond in time. */
  readonly count: number | null;
  /** False for an upper bound. */
  readonly isExact: boolean;
}

type PartStep =
  | { readonly type: 'adopt' | 'copy' }
  | { readonly type: 'create'; readonly topic: NewTopic }
  | { readonly type: 'alter'; readonly changes: readonly Change[] }
  | { readonly type: 'configure'; readonly queue: QueueModel; readonly changes: readonly Change[] }
  | { readonly type: 'grow'; readonly topic: string; readonly from: number; readonly to: number }
  | { readonly type: 'schedule'; readonly schedule: ScheduleModel }
  | { readonly type: 'unschedule' }
  | { readonly type: 'revise'; readonly from: string | undefined; readonly to: string }
  | { readonly type: 'dropSlot'; readonly keepsSource: boolean }
  | {
      readonly type: 'delete';
      readonly group: string | undefined;
      /** Set for a sink that is still declared, with another destination. */
      readonly isMoved?: true;
      readonly topics: readonly { readonly name: string; readonly topicId: string }[];
    };

/** `copy`, `adopt`, `revise` and `record` change only the mark. */
export type Step =
  | (PartStep & {
      readonly part: MarkedPart;
      readonly affects?: readonly Affected[];
      readonly counts?: readonly Count[];
    })
  | {
      readonly type: 'grant' | 'revoke';
      readonly grants: readonly MarkedGrant[];
      readonly entries: readonly AclEntry[];
    }
  | { readonly type: 'record' };

export interface Findings {
  readonly steps: Step[];
  /** Why the plan cannot be executed, each with its remedy. */
  readonly problems: string[];
  /** What stays as it is, but needs attention. */
  readonly notes: string[];
}

export interface Plan extends Findings {
  /** The mark to store before the first step. It covers whatever exists after any of the steps. */
  readonly claim: Mark;
  /** The mark to store after the last step, unless nothing of the application remains. */
  readonly mark: Mark | undefined;
}

/** A failure of `apply`. After `BLOCKED` and `INVALID_MARK`, nothing has changed. After the others, apply again. */
export class ApplyError extends Error {
  override readonly name = 'ApplyError';
  readonly code: 'BLOCKED' | 'INVALID_MARK' | 'LOCK_LOST' | 'STEP_FAILED';

  constructor(code: ApplyError['code'], message: string, options?: ErrorOptions) {
    super(message, options);
    this.code = code;
  }
}
registerTwin('ApplyError', ApplyError);
