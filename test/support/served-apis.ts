import { FEATURES } from '../../src/node/features.ts';
import { servedApis } from '../../src/core/server/feature.ts';

/** Every API that the shipped node serves. */
export const SERVED_APIS = servedApis(FEATURES);
