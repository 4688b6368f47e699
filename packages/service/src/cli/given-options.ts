/** The options of a node from the command line and, below it, from Consul's keys in its files. Used by `daemon-command.ts` and the files that it calls. */

import { UsageError } from '../node/terminal/values.ts'
import type { CommandLine } from './daemon-words.ts'

type Values = Readonly<Record<string, unknown>>

/** Both by the long name of the option. */
interface FileOptions {
  readonly options: Values
  /** The key and the file, for messages. */
  readonly origins: Readonly<Record<string, string>>
}

const textsOf = (value: unknown): string[] =>
  [value].flat().flatMap((item) => (typeof item === 'string' || typeof item === 'number' ? [String(item)] : []))

export class GivenOptions {
  readonly #parsed: Values
  readonly #typed: CommandLine['typed']
  readonly #files: FileOptions

  constructor(parsed: Values, typed: CommandLine['typed'], files: FileOptions) {
    this.#parsed = parsed
    this.#typed = typed
    this.#files = files
  }

  has(option: string): boolean {
    return this.#value(option) !== undefined
  }

  /** Whether only a file sets it. */
  isFromFile(option: string): boolean {
    return this.#parsed[option] === undefined && this.has(option)
  }

  /** The option as it was typed, or the key and the file that set it. */
  nameOf(option: string): string {
    return (this.isFromFile(option) ? this.#files.origins[option] : this.#typed.get(option)) ?? `--${option}`
  }

  /** Undefined if it is not given. */
  truth(option: string): boolean | undefined {
    const value: unknown = [this.#value(option)].flat().at(-1)
    return typeof value === 'boolean' ? value : undefined
  }

  /** The last value. @throws {UsageError} if it is empty, as with `--join "$ADDRESS"` and an unset variable */
  text(option: string): string | undefined {
    const value = textsOf(this.#value(option)).at(-1)
    if (value === '') throw this.error(option, 'it has no value')
    return value
  }

  /** @throws {UsageError} if the command line repeats it */
  address(option: string): string | undefined {
    const { length } = textsOf(this.#parsed[option])
    if (length > 1) throw new UsageError(`cannot use ${this.nameOf(option)} ${length} times: it takes one address`)
    return this.text(option)
  }

  /** The values of the files, and then those of the command line. */
  all(option: string): string[] {
    return [...textsOf(this.#files.options[option]), ...textsOf(this.#parsed[option])]
  }

  /** @param value - left out if it is a secret */
  error(option: string, reason: string, value?: string): UsageError {
    const shown = value === undefined ? '' : ` ${JSON.stringify(value)}`
    return new UsageError(`cannot use ${this.nameOf(option)}${shown}: ${reason}`)
  }

  #value(option: string): unknown {
    return this.#parsed[option] ?? this.#files.options[option]
  }
}
