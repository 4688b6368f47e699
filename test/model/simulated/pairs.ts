/** Counts which operations a search has combined with which faults, so that it can say what it has never tried. */

import { OPERATIONS } from '../operations/index.ts'
import type { Script } from '../script.ts'
import { faultsFor } from './faults.ts'

/** The options that are faults. `amid` has the name of its fault as its value. */
const FAULT_OPTIONS = ['blackout', 'under-gc', 'full', 'writer']

export class Pairs {
  readonly #seen = new Set<string>()

  /** @param script - the steps that have applied */
  add(script: Script): void {
    for (const { name, args } of script)
      for (const fault of [args.amid, ...FAULT_OPTIONS.filter((key) => key in args)]) this.#seen.add(`${name} ${fault}`)
  }

  /** Returns one line for each operation that has not met all the faults that it can get. */
  missing(): string[] {
    return Object.entries(OPERATIONS).flatMap(([name, { options = {} }]) => {
      const possible = [...faultsFor(name), ...FAULT_OPTIONS.filter((key) => key in options)]
      const missing = possible.filter((fault) => !this.#seen.has(`${name} ${fault}`))
      return missing.length === 0 ? [] : `${name}: ${missing.join(', ')}`
    })
  }
}
