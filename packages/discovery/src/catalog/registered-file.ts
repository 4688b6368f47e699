/**
 * Reads `services.json`, in which `registry.ts` stores the services and checks that callers have registered through
 * Consul's HTTP API.
 */

import { readFile, rename } from 'node:fs/promises'
import { errorMessage, type Logger } from '@quorate/base'
import type { Definitions } from '@quorate/config'

const NOTHING: Definitions = { services: [], checks: [] }

/**
 * Reads the registered services and checks. If the file has invalid content or a bad sector, it is renamed to
 * `*.damaged` and treated as empty.
 *
 * @throws {Error} if reading fails for another reason, such as a missing permission. The file is then left untouched
 */
export async function readRegistered(file: string, logger: Logger): Promise<Definitions> {
  try {
    const read = JSON.parse(await readFile(file, 'utf8')) as Definitions | null
    if (isWhole(read)) return read
    throw new SyntaxError('it is not a list of services and checks')
  } catch (error) {
    const { code } = error as NodeJS.ErrnoException
    if (code === 'ENOENT') return NOTHING
    if (code !== 'EIO' && !(error instanceof SyntaxError)) {
      throw new Error(`cannot read ${file}: ${errorMessage(error)}`, { cause: error })
    }
    const damaged = `${file}.damaged`
    await rename(file, damaged).catch(() => undefined)
    logger.error(
      `cannot read ${file}, so the services that clients registered are gone. It is now ${damaged}: ${errorMessage(error)}`
    )
    return NOTHING
  }
}

/**
 * Checks the fields that the registry cannot run without. The file has no checksum, so a damaged file may still be
 * valid JSON.
 */
function isWhole(read: Definitions | null): read is Definitions {
  const areChecks = (checks: Definitions['checks']): boolean =>
    Array.isArray(checks) &&
    checks.every((check) => typeof check?.id === 'string' && typeof check.probe?.type === 'string')
  return (
    Array.isArray(read?.services) &&
    areChecks(read.checks) &&
    read.services.every(
      (entry) =>
        typeof entry?.service?.name === 'string' && Array.isArray(entry.service.tags) && areChecks(entry.checks)
    )
  )
}
