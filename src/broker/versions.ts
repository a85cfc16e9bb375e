/** Tells what the caller knows by the version of its request. Our own clients know all there is. */

import { ERROR_CODE } from '../protocol/errors.ts';
import type { RequestContext } from './caller.ts';

export const isAtLeast = ({ caller, apiVersion }: RequestContext, version: number): boolean =>
  caller.encoding === 'websocket' || apiVersion >= version;

/** Replaces PRODUCER_FENCED with INVALID_PRODUCER_EPOCH for request versions below `fencedSince`. */
export const knownTo = (from: RequestContext, fencedSince: number, errorCode: number): number =>
  errorCode === ERROR_CODE.PRODUCER_FENCED && !isAtLeast(from, fencedSince)
    ? ERROR_CODE.INVALID_PRODUCER_EPOCH
    : errorCode;
