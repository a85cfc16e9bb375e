/** Entry point of the compaction worker thread. */

import { installNativeCrc32c } from '../../../platform/crypto/crc32c.ts';
import { blockingDisk } from '../../../platform/disk/blocking-disk.ts';
import { consoleLogger as logger } from '../../../platform/logging/console-logger.ts';
import { serveThreadRequests } from '../../../platform/process/background-thread.ts';
import { bufferCollector } from '../../../platform/process/v8-flags.ts';
import { crc32cJs, setCrc32c } from '../../../protocol/bytes/crc32c.ts';
import { setCodecLoader } from '../../../protocol/codecs/compression.ts';
import { nodeCodecs } from '../../../protocol/codecs/native.ts';
import { createWorkHandler } from './work-thread.ts';

await installNativeCrc32c({ js: crc32cJs, install: setCrc32c }, logger);
setCodecLoader(nodeCodecs(logger));
serveThreadRequests(createWorkHandler(blockingDisk, bufferCollector()));
