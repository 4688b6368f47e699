/** Converts the value of `--auto-join` to configuration variables. Called by `config-flags.ts`. */

import type { ConfigFlag } from '@quorate/config'

/**
 * Converts `--auto-join [NAME]`. The values `true` and `false` are not taken as names, because the option also works as
 * a switch.
 */
export function autoJoinFlags(given: unknown): readonly ConfigFlag[] {
  if (given === undefined || given === false || given === 'false') return []
  const name = '--auto-join'
  const isNamed = typeof given === 'string' && given !== '' && given !== 'true'
  return [
    { name, variable: 'CLUSTER_AUTOJOIN', value: 'true' },
    ...(isNamed ? [{ name, variable: 'CLUSTER_AUTOJOINNAME', value: given }] : [])
  ]
}
