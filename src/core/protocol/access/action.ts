/** What a call can do. Roles, the audit log and their documentation are derived from it. */

export const CALL_ACTIONS = {
  add: 'Appends records or adds jobs.',
  view: 'Changes nothing.',
  work: 'Consumes as a member of a group, or runs jobs and reports their outcomes.',
  manage: 'Changes or removes what others have stored, or administers the cluster.',
  copy: 'Takes a backup, or feeds a mirror or a standby.',
  session: "Affects only the caller's own connection.",
  node: 'Is sent only by nodes.',
} as const;

export type CallAction = keyof typeof CALL_ACTIONS;

export interface ApiAction {
  /** The least action of a request. Each call in `RunJobCalls` and `UpdateJobs` has its own. */
  readonly action: CallAction;
  /** Returns true for a request whose action is `manage` instead. */
  manages?(request: never): boolean;
  /** The role that permits a `copy` call. A target's calls write users, so no role of a source may include them. */
  readonly role?: 'backup' | 'standby-source' | 'standby-target';
  /** True for a repeated step of a longer operation. The audit log records its use, but not each request. */
  readonly isStep?: true;
  /** True if the items in the lists of a request are not changes of their own. The audit line omits them. */
  readonly isOneChange?: true;
  /** True if the response reveals users or permissions. The audit log records its use. */
  readonly isSensitive?: true;
}
