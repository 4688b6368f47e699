/**
 * Finds the keys of `service.json` that something overrides in this daemon. `run.ts` records them in `last-start.json`,
 * because `quorate-service config set` cannot see the variables and options of a systemd unit.
 */

import { type Environment, keysBelow, type RunDaemonOptions, readConfigFiles, writtenAt } from '@quorate/config'
import { readConsulKeys } from '@quorate/config/consul'

/** Returns the option, variable or file that wins, by the name of each overridden key. It contains no values. */
export async function overriddenKeys(
  { configFiles, flags, settings = [] }: RunDaemonOptions,
  env: Environment
): Promise<Record<string, string>> {
  const { files } = readConsulKeys(await readConfigFiles(configFiles, []))
  const entries = keysBelow('').flatMap(({ name, path, variable }) => {
    const origin =
      settings.find(({ key }) => key.name === name)?.option ??
      flags.find((flag) => flag.variable === variable)?.name ??
      (variable !== undefined && env[variable] !== undefined ? `the environment variable ${variable}` : undefined) ??
      files.findLast(({ document }) => writtenAt(document, path) !== undefined)?.where
    return origin === undefined ? [] : [[name, origin] as const]
  })
  return Object.fromEntries(entries)
}
