import * as fc from 'fast-check';

/** Property tests use a fixed seed, so that failures are reproducible. `SEED=7` selects other inputs. */
fc.configureGlobal({ seed: Number(process.env.SEED ?? 1) });

// Cloud SDKs must never query the instance metadata service for credentials.
Object.assign(process.env, { AWS_EC2_METADATA_DISABLED: 'true', METADATA_SERVER_DETECTION: 'none' });
