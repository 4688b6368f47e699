/**
 * Fetches the configuration from the URL in the key `source` of `service.json`, which lets many peers share one
 * configuration. It is fetched at every start and never cached, because an older copy could contain an outdated secret.
 * If the request fails, the peer does not start.
 */

import { readUpTo } from '@quorate/base'
import { decodeText } from '@quorate/client/api'
import { isLookup, lookupLabel, ONLY_LOCAL } from '../addresses/join-lookup.ts'
import { ConfigError, ConfigFolderError } from '../errors.ts'
import type { JsonObject, JsonValue } from '../field.ts'

const timeoutMs = 30_000
/** Maximum size of the response. A configuration has a few kilobytes, so a larger response cannot be one. */
const maxBytes = 1 << 20

/**
 * Downloads the text of a configuration.
 *
 * @param address - an http or https URL
 * @param onGuess - called if the text is not Unicode, and is therefore decoded as Windows-1252
 * @throws {ConfigFolderError} `CONFIG_UNREADABLE` if the download fails
 */
export async function fetchSource(
  address: string,
  options: { readonly signal?: AbortSignal } = {},
  onGuess?: () => void
): Promise<string> {
  const refuse = (why: string, cause?: unknown) =>
    new ConfigFolderError('CONFIG_UNREADABLE', `cannot fetch the configuration from ${address}: ${why}`, { cause })
  if (!URL.canParse(address) || !/^https?:$/.test(new URL(address).protocol)) {
    throw refuse('it is not an http or https address')
  }
  const timeout = AbortSignal.timeout(timeoutMs)
  const signal = options.signal === undefined ? timeout : AbortSignal.any([options.signal, timeout])
  try {
    const response = await fetch(address, { signal })
    if (!response.ok) {
      await response.body?.cancel()
      throw refuse(`the answer was ${response.status} ${response.statusText}`)
    }
    const bytes = await readUpTo(response.body, maxBytes)
    if (bytes === undefined) throw refuse(`the answer is longer than ${maxBytes} bytes`)
    return decodeText(bytes, onGuess)
  } catch (error) {
    if (error instanceof ConfigFolderError) throw error
    options.signal?.throwIfAborted()
    const cause = error instanceof Error && error.cause instanceof Error ? error.cause.message : String(error)
    throw refuse(timeout.aborted ? `no answer within ${timeoutMs / 1000} s` : cause, error)
  }
}

/**
 * Refuses a fetched configuration whose `retry_join` has a `provider=` or `exec=` entry. The remote server must not be
 * able to run commands on this machine, or to choose where this machine's credentials are sent. A document can spell
 * and nest `retry_join` in several ways, so this checks the values below every key whose name resembles it.
 *
 * @throws {ConfigError} if the document has such an entry
 */
export function refuseFetchedLookups(document: JsonObject, address: string): void {
  const open: { key: string | undefined; value: JsonValue }[] = [{ key: undefined, value: document }]
  for (const { key, value } of open) {
    if (key !== undefined && typeof value === 'string' && isLookup(value)) {
      const reason = `${ONLY_LOCAL}, and not in a configuration that was fetched`
      throw new ConfigError(address, [{ path: key, value: JSON.stringify(lookupLabel(value)), reason }])
    }
    if (typeof value !== 'object' || value === null) continue
    for (const [name, inner] of Object.entries(value))
      open.push({ key: key ?? (/retry.?join/i.test(name) ? name : undefined), value: inner })
  }
}

/**
 * Refuses a fetched configuration that has a `backup` section. The remote server must not be able to choose where this
 * machine writes its data, or which local files are sent as credentials.
 *
 * @throws {ConfigError} if the document has that section
 */
export function refuseFetchedBackup(document: JsonObject, address: string): void {
  if ((document.backup ?? null) === null) return
  const reason =
    'a configuration that was fetched must not have this section. Set the variables CLUSTER_BACKUP_* instead'
  throw new ConfigError(address, [{ path: 'backup', value: undefined, reason }])
}
