import { servedApis } from '../../src/core/server/feature.ts';
import { FEATURES } from '../../src/node/features.ts';

/** Every API that the shipped node serves. */
export const SERVED_APIS = servedApis(FEATURES);
