/** Reads the options for joining whose values are not plain texts. Called by `config-flags.ts`. */

import { type ConfigFlag, joinListText } from '@quorate/config'

/** The value of the variable for a repeated `--join` or `--retry-join`. Empty if the option has no value. */
export const joinListValue = (value: unknown): string =>
  joinListText([value].flat().filter((item) => typeof item === 'string'))

/** `--auto-join [NAME]`. `true` and `false` are not names, because the option also works as a switch. */
export function autoJoinFlags(value: unknown): readonly ConfigFlag[] {
  const given: unknown = [value].flat().at(-1)
  if (given === undefined || given === false || given === 'false') return []
  const name = '--auto-join'
  const isNamed = typeof given === 'string' && given !== '' && given !== 'true'
  return [
    { name, variable: 'CLUSTER_AUTOJOIN', value: 'true' },
    ...(isNamed ? [{ name, variable: 'CLUSTER_AUTOJOINNAME', value: given }] : [])
  ]
}
