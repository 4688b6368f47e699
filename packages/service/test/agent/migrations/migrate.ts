/** Migrates the folder of the first argument in a process that a test can kill. */

import { migrateRepository } from '../../../src/agent/migrations/migrate-repository.ts'
import { createLogging } from '../../../src/node/telemetry/logger.ts'

const logger = createLogging({ levels: 'info', format: 'json' }).logger('service')
await migrateRepository({
  folder: process.argv[2]!,
  storageMaxBytes: 1_000_000,
  logger,
  signal: new AbortController().signal
})
