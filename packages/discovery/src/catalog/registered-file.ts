/** Reads `services.json`, in which `registry.ts` stores what clients have registered. */

import { readFile, rename } from 'node:fs/promises'
import { errorMessage, type Logger } from '@quorate/base'
import type { Definitions } from '@quorate/config'

const NOTHING: Definitions = { services: [], checks: [] }

/**
 * A file with wrong content or a bad sector is renamed, and counts as empty.
 *
 * @throws {Error} if the system does not let this process read the file. It stays as it is then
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

/** The file has no checksum, so damage may leave valid JSON. This checks the members without which the registry cannot run. */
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
