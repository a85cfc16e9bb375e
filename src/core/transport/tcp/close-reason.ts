import type { CloseReason } from '../../platform/ports.ts';

const CODES: Readonly<Record<string, CloseReason['code']>> = {
  ECONNREFUSED: 'refused',
  ETIMEDOUT: 'timeout',
  EHOSTUNREACH: 'unreachable',
  ENETUNREACH: 'unreachable',
  EHOSTDOWN: 'unreachable',
  ENOTFOUND: 'unreachable',
  EAI_AGAIN: 'unreachable',
  ECONNRESET: 'reset',
  EPIPE: 'reset',
  ECONNABORTED: 'reset',
};

/** Converts a socket error to a `CloseReason`. */
export function reasonOfSocketError({ code = '', message }: Error & { readonly code?: string }): CloseReason {
  return { code: CODES[code] ?? 'protocol', message };
}

/** True if the peer closed the connection or went away, as opposed to a timeout or a violation of the protocol. */
export const isHangUp = ({ code }: CloseReason): boolean => code === 'closed' || code === 'reset';

/** A close frame carries at most this much text (RFC 6455 section 5.5, less two bytes for the code). */
const CLOSE_TEXT_BYTES_MAX = 123;

/**
 * Converts a WebSocket close code to a `CloseReason` (RFC 6455 section 7.4.1). Code 1006 means that no close
 * frame was received.
 */
export function reasonOfCode(code: number, message: string): CloseReason {
  if (code === 1006) return { code: 'reset', message: 'the connection was lost' };
  if (message === PROXIED_CALLER_TIMED_OUT) return { code: 'timeout', message };
  if (code === 1000 || code === 1001 || code === 1005)
    return { code: 'closed', message: message || 'closed by peer' };
  return {
    code: code === 1009 ? 'oversized' : 'protocol',
    message: message || `closed by peer with code ${code}`,
  };
}

/** The close text with which a proxying node reports that its client was silent, and may still be alive. */
export const PROXIED_CALLER_TIMED_OUT = 'the proxied client timed out';

/** Truncates text at a character boundary so that it fits in a close frame. */
export function closeText(text: string): string {
  const bytes = new Uint8Array(CLOSE_TEXT_BYTES_MAX);
  const { read } = new TextEncoder().encodeInto(text, bytes);
  return text.slice(0, read);
}
