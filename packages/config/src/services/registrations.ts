/**
 * Extracts the definitions of services and checks from configuration files. Any file may define them in Consul's
 * format, under the keys `service`, `services`, `check` and `checks`.
 */

import { ConfigFolderError } from '../errors.ts'
import type { JsonObject, JsonValue } from '../field.ts'
import type { ConfigFile } from '../files/config-files.ts'
import { DefinitionError, readCheck, readService } from './read-definition.ts'
import type { CheckDefinition, Definitions, ServiceDefinition } from './types.ts'

/**
 * Separates the definitions of services and checks from the rest of the configuration.
 *
 * @returns the content of each file without those four keys, and the definitions from all files
 * @throws {ConfigFolderError} `CONFIG_UNREADABLE` if a definition is invalid, or if two definitions have the same ID
 */
export function takeRegistrations(files: readonly ConfigFile[]): {
  readonly documents: readonly JsonObject[]
  readonly registrations: Definitions
} {
  const services: ServiceDefinition[] = []
  const checks: CheckDefinition[] = []
  const placeOf = new Map<string, string>()
  const claim = (kind: string, id: string, where: string): void => {
    const other = placeOf.get(`${kind} ${id}`)
    if (other !== undefined) throw new DefinitionError(`${kind} ${JSON.stringify(id)} is also defined in ${other}`)
    placeOf.set(`${kind} ${id}`, where)
  }
  const documents = files.map((file) => {
    const { service, services: more, check, checks: moreChecks, ...rest } = file.document
    const { where, lines } = file
    let line: number | undefined
    function* itemsOf(lists: Record<string, JsonValue | undefined>): Generator<JsonValue> {
      for (const [key, value] of Object.entries(lists)) {
        for (const [index, item] of [value ?? []].flat().entries()) {
          line = lines.get(Array.isArray(value) ? `${key}.${index}` : key)
          yield item
        }
      }
    }
    try {
      for (const json of itemsOf({ service, services: more })) {
        const definition = readService(json)
        claim('service', definition.service.id, where)
        for (const { id } of definition.checks) claim('check', id, where)
        services.push(definition)
      }
      for (const json of itemsOf({ check, checks: moreChecks })) {
        const definition = readCheck(json)
        claim('check', definition.id, where)
        checks.push(definition)
      }
    } catch (error) {
      if (!(error instanceof DefinitionError)) throw error
      throw new ConfigFolderError(
        'CONFIG_UNREADABLE',
        `cannot use ${where}: ${error.message}${line === undefined ? '' : ` (the definition begins in line ${line})`}`,
        { cause: error }
      )
    }
    return rest
  })
  return { documents, registrations: { services, checks } }
}
