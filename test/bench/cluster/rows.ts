/** Prints a figure of several systems, with their ratio and its goal. Used by `run.ts` and `../cold/run.ts`. */

import { median, withSpread } from '../support/statistics.ts'

/** A run that takes longer is not waited for, where a figure says so. */
export const BEHIND_LIMIT_MS = 10_000

/** A rate is better if it is higher, and a time if it is lower. */
export type Unit = '/s' | 'MB/s' | 's' | 'ms'
/** How many times as fast as IPFS Cluster, or a value. */
export type Goal = { readonly ratio: number } | { readonly value: number }

export interface Column {
  readonly name: string
  /** Of each run. Empty if the system has no such feature, infinite if the run was not waited for, NaN if it failed. */
  readonly values: readonly number[]
}

export const verdict = (isMet: boolean): string => (isMet ? 'met' : 'MISSED')

const ratioOf = (our: number, their: number, unit: Unit): number => (unit.endsWith('/s') ? our / their : their / our)

/** How many times as fast Quorate was in each run. Empty if any run has no figure. */
export const ratiosOf = (ours: readonly number[], theirs: readonly number[], unit: Unit): number[] =>
  [...ours, ...theirs].every(Number.isFinite) ? theirs.map((their, run) => ratioOf(ours[run]!, their, unit)) : []

/** @param columns - Quorate, and IPFS Cluster if it ran. Each ratio compares a run of the first with the run of the second that followed it. */
export function printRow(what: string, unit: Unit, columns: readonly Column[], goal?: Goal): void {
  console.log(`  ${what}`)
  for (const { name, values } of columns) printCell(name, textOf(values, unit))
  const [ours = [], theirs = []] = columns.map(({ values }) => values)
  const ratios = ratiosOf(ours, theirs, unit)
  if (ratios.length > 0) printCell('times as fast', withSpread(ratios, 2))
  if (goal === undefined) return
  if ('value' in goal)
    printCell('goal', `${textOf([goal.value], unit)}: ${verdict(ratioOf(median(ours), goal.value, unit) >= 1)}`)
  else printCell('goal', `${goal.ratio}: ${ratios.length > 0 ? verdict(median(ratios) >= goal.ratio) : 'not compared'}`)
}

export function printCell(name: string, text: string): void {
  console.log(`    ${name.padEnd(30)} ${text}`)
}

export function textOf(values: readonly number[], unit: Unit): string {
  if (values.length === 0) return 'not possible'
  if (values.some(Number.isNaN)) return 'FAILED'
  if (!values.every(Number.isFinite)) return `more than ${BEHIND_LIMIT_MS / 1000} s`
  return `${withSpread(values, unit === 's' ? 2 : unit === 'ms' ? 1 : 0)} ${unit}`
}
