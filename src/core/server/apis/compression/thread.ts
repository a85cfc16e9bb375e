/** Entry point of the worker thread that compresses produced batches. */

import { consoleLogger } from '../../../platform/logging/console-logger.ts';
import { serveThreadRequests } from '../../../platform/process/background-thread.ts';
import { setCodecLoader } from '../../../protocol/codecs/compression.ts';
import { nodeCodecs } from '../../../protocol/codecs/native.ts';
import { type CompressionJob, compressAll, withOwnBuffer } from './work.ts';

setCodecLoader(nodeCodecs(consoleLogger));
serveThreadRequests(async (jobs) => (await compressAll(jobs as CompressionJob[])).map(withOwnBuffer));
