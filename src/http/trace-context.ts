/** Copies the W3C Trace Context of a request into its records, so that their consumers continue the caller's trace. */

import type { RecordHeader } from '../core/protocol/records/record-batch-builder.ts';
import { DELAY_HEADER } from '../queues/protocol/delay-headers.ts';
import type { NewRecord } from './batches.ts';
import type { Call } from './host.ts';

/** Version ff and all-zero ids are invalid, and only versions after 00 may have further fields. */
const TRACEPARENT =
  /^(?!ff|00.{54})[\da-f]{2}-(?!0{32})[\da-f]{32}-(?!0{16})[\da-f]{16}-[\da-f]{2}(-[!-~]{0,200})?$/;
/** The standard asks intermediaries to propagate at least 512 characters. */
const TRACESTATE = /^[\t -~]{1,512}$/;
/** A larger request is a bulk load, whose size the headers could multiply. */
const TRACED_RECORDS_MAX = 1_000;
/** A record's own trace context takes precedence, and a schedule would continue the trace forever. */
const EXCLUDING_HEADERS = new Set<string>(['traceparent', 'tracestate', DELAY_HEADER.cron]);

/** Returns copies of the records with the request's trace context. The standard says to ignore an invalid one. */
export function withTraceContext(
  { request }: Call,
  records: readonly NewRecord[],
): readonly NewRecord[] | undefined {
  const { traceparent = '', tracestate = '' } = request.headers;
  if (!TRACEPARENT.test(traceparent) || records.length > TRACED_RECORDS_MAX) return undefined;
  const added: RecordHeader[] = [{ key: 'traceparent', value: Buffer.from(traceparent) }];
  if (TRACESTATE.test(tracestate)) added.push({ key: 'tracestate', value: Buffer.from(tracestate) });
  return records.map((record) => {
    const { headers = [] } = record;
    return headers.some(({ key }) => EXCLUDING_HEADERS.has(key))
      ? record
      : { ...record, headers: [...headers, ...added] };
  });
}
