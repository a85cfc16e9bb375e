/** Tries every slip in a config file with every password. */

import { testConfigFiles } from './password-mistakes.ts';

testConfigFiles(1);
