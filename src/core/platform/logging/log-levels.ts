/** The loggers of a node, whose levels can be changed at run time (KIP-412). */

import { editionAdvice } from '../editions.ts';
import type { Logger } from '../ports.ts';

export const ROOT_LOGGER = 'root';

/** What each component logs. Its lines have the field `component`. */
export const LOG_COMPONENTS = {
  audit: 'Logins, denied requests, changes and sensitive reads',
  controller: 'Brokers, topics, leader elections and ISR changes',
  coordinator: 'Groups, transactions, and the cuts of backups and standbys',
  network: 'Connections, TLS and the reachability of other nodes',
  queues: 'Share partitions, delayed records and tracked jobs',
  quorum: 'Elections and replication of the metadata log',
  replication: 'Leaders and followers of partitions',
  requests: 'Authentication, rejected requests, subscriptions and the HTTP API',
  storage: 'Recovery, retention, compaction and disk space',
  tiering: 'Uploads to tiered storage, and reads from it',
} as const;

type LogComponent = keyof typeof LOG_COMPONENTS;
export type LoggerName = LogComponent | typeof ROOT_LOGGER;

/**
 * The lowest severity that each level writes. Nodes have no trace lines, and log the reason for a crash as an error,
 * so `TRACE` and `FATAL` exist only for Kafka's tools.
 */
const SEVERITY = { TRACE: 0, DEBUG: 0, INFO: 1, WARN: 2, ERROR: 3, FATAL: 3, OFF: 4 } as const;

export type LogLevel = keyof typeof SEVERITY;

/** A logger and all its children share one threshold, so a change reaches those that already exist. */
interface Threshold {
  severity: number;
}

/** Whether a level stops the lines of the audit log. */
export const silencesAudit = (level: LogLevel): boolean => SEVERITY[level] > SEVERITY.INFO;

/**
 * Which levels stop the audit log: none, or those of any other logger. With undefined, only those that are meant to:
 * its own, and `OFF` at the root.
 */
export type AuditMode = 'always' | 'byLevel' | undefined;

export class LogLevels {
  readonly auditMode: AuditMode;
  readonly #output: Logger;
  #rootLevel: LogLevel;
  /** The levels of the components that do not follow the root. */
  readonly #own = new Map<LoggerName, LogLevel>();
  readonly #loggers = new Map<LoggerName, { readonly threshold: Threshold; readonly logger: Logger }>();

  /** @param output Receives the lines that pass, and should not filter them again */
  constructor(output: Logger, rootLevel: LogLevel, auditMode?: AuditMode) {
    this.auditMode = auditMode;
    this.#output = output;
    this.#rootLevel = rootLevel;
  }

  logger(name: LoggerName): Logger {
    const known = this.#loggers.get(name);
    if (known) return known.logger;
    const threshold = { severity: SEVERITY[this.levelOf(name)] };
    const output = name === ROOT_LOGGER ? this.#output : this.#output.child({ component: name });
    const logger = filtered(output, threshold);
    this.#loggers.set(name, { threshold, logger });
    return logger;
  }

  /** Returns the effective level of a logger. */
  levelOf(name: LoggerName): LogLevel {
    const level = this.#own.get(name) ?? this.#rootLevel;
    if (name !== 'audit' || !silencesAudit(level) || this.auditMode === 'byLevel') return level;
    const isDeliberate = this.#own.has(name) || level === 'OFF';
    return isDeliberate && this.auditMode !== 'always' ? level : 'INFO';
  }

  /** Sets a level, and logs that at any level. With undefined, a component follows the root again. */
  set(name: LoggerName, level: LogLevel | undefined, principal?: string): void {
    const before = this.levelOf(name);
    if (level === undefined) this.#own.delete(name);
    else if (name === ROOT_LOGGER) this.#rootLevel = level;
    else this.#own.set(name, level);
    for (const [each, { threshold }] of this.#loggers) threshold.severity = SEVERITY[this.levelOf(each)];
    this.#output.warn(
      { logger: name, logLevel: this.levelOf(name), before, principal },
      'Changed a log level',
    );
    if (name === 'audit' && this.auditMode === undefined && silencesAudit(this.levelOf(name)))
      this.#output.warn(
        { principal },
        `A log level has turned the audit log off. ${editionAdvice('auditLog')}`,
      );
  }
}

function filtered(output: Logger, threshold: Threshold): Logger {
  return {
    debug(fields, message) {
      if (threshold.severity <= SEVERITY.DEBUG) output.debug(fields, message);
    },
    info(fields, message) {
      if (threshold.severity <= SEVERITY.INFO) output.info(fields, message);
    },
    warn(fields, message) {
      if (threshold.severity <= SEVERITY.WARN) output.warn(fields, message);
    },
    error(fields, message) {
      if (threshold.severity <= SEVERITY.ERROR) output.error(fields, message);
    },
    child: (fields) => filtered(output.child(fields), threshold),
  };
}
