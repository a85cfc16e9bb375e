/** The results of job commands. */

import { ERROR_CODE, KafkaError } from '../../core/protocol/errors/errors.ts';
import { JOB_VERDICT, type JobResult } from '../protocol/messages/update-jobs.ts';

export const verdict = (name: keyof typeof JOB_VERDICT, text: string | null = null): JobResult => ({
  errorCode: ERROR_CODE.NONE,
  verdict: JOB_VERDICT[name],
  text,
});

export const rejection = ({ errorCode, message }: KafkaError): JobResult => ({
  errorCode,
  verdict: JOB_VERDICT.ignored,
  text: message,
});

export const invalid = (message: string): JobResult => rejection(new KafkaError('INVALID_RECORD', message));

export const APPLIED = verdict('applied');
export const IGNORED = verdict('ignored');
export const CANCELLED = verdict('cancelled');
export const UNTRACKED = verdict('untracked');
export const BUSY = verdict('busy');
export const LOST = verdict('lost');
export const SPENT = verdict('spent');
