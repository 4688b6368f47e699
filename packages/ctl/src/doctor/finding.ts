/** Defines a finding: the result of a check, which `doctor` prints as one line with optional advice. */

export interface Finding {
  readonly check: string
  /** False if a problem was found. */
  readonly ok: boolean
  /** Set if no problem was found, but not everything could be checked. */
  readonly unknown?: true
  /** Set if the cluster works, but the operator should act. */
  readonly warning?: true
  /** Set if nothing is wrong, but the result is not good news either, such as a cluster without scheduled backups. */
  readonly note?: true
  readonly message: string
  /** What the operator should do next. Empty if nothing needs to be done. */
  readonly advice: string
}

const MAX_NAMES = 4

export const fine = (check: string, message: string): Finding => ({ check, ok: true, message, advice: '' })

export const unknown = (check: string, message: string): Finding => ({ ...fine(check, message), unknown: true })

export const note = (check: string, message: string, advice = ''): Finding => ({
  ...fine(check, message),
  note: true,
  advice
})

export const warning = (check: string, message: string, advice: string): Finding => ({
  ...fine(check, message),
  warning: true,
  advice
})

export const problem = (check: string, message: string, advice: string): Finding => ({
  check,
  ok: false,
  message,
  advice
})

export function listNames(names: readonly string[]): string {
  const sorted = [...new Set(names)].sort()
  const more = sorted.length - MAX_NAMES
  return `${sorted.slice(0, MAX_NAMES).join(', ')}${more > 0 ? ` and ${more} more` : ''}`
}
