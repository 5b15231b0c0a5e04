// The two servers that a cluster of relays needs.
import { mkdirSync } from 'node:fs';
import { join } from 'node:path';
import { startPostgres } from './postgres.mjs';
import { startS3 } from './s3.mjs';

/**
 * Starts PostgreSQL and SeaweedFS in a folder. Returns the `options` and the `env` with which a
 * relay uses them. The tests in Rust find them in that `env`, too.
 */
export async function startClusterServices(folder) {
  const database = await startPostgres(folder);
  try {
    mkdirSync(join(folder, 'bucket'), { mode: 0o700 });
    const bucket = await startS3(join(folder, 'bucket'));
    return {
      options: [`--database=${database.url}`, `--bucket=${bucket.url}`, '--listen-cluster=127.0.0.1:0'],
      env: { ...database.env, ...bucket.env },
      database: database.url,
      stop: () => Promise.all([database.stop(), bucket.stop()]),
    };
  } catch (error) {
    await database.stop();
    throw error;
  }
}
