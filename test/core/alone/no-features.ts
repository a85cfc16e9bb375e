/** Replaces `src/node/features.ts` and `src/node/metadata.ts`, so that tests and the simulator run the core alone. */
import { MetadataImage } from '../../../src/core/cluster/metadata/image.ts';

export const FEATURES = [];
export const EMPTY_IMAGE = MetadataImage.empty([]);
export const METADATA_FORMAT = EMPTY_IMAGE.format;
