/**
 * Gives access to the options of a node. They come from the command line or, with lower precedence, from Consul's keys
 * in configuration files. Used by `daemon-command.ts` and the files that it calls.
 */

import type { ConsulSettings } from '../agent/process/consul-settings.ts'
import { UsageError } from '../node/terminal/values.ts'
import type { CommandLine } from './daemon-words.ts'

type Values = Readonly<Record<string, unknown>>

/** The options that configuration files set. Both records are keyed by the option's long name. */
type FileOptions = Pick<ConsulSettings, 'options' | 'origins'>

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

  /** Returns whether the option is set by a file and not on the command line. */
  isFromFile(option: string): boolean {
    return this.#parsed[option] === undefined && this.has(option)
  }

  /**
   * Returns the name of the option for messages: the spelling that the user typed, or the key and the file that set it.
   */
  nameOf(option: string): string {
    return (this.isFromFile(option) ? this.#files.origins[option] : this.#typed.get(option)) ?? `--${option}`
  }

  /** Returns the value of a switch, or undefined if it is not given. */
  truth(option: string): boolean | undefined {
    const value: unknown = [this.#value(option)].flat().at(-1)
    return typeof value === 'boolean' ? value : undefined
  }

  /**
   * Returns the last value of an option, or undefined if it is not given.
   *
   * @throws {UsageError} if the value is empty, as with `--join "$ADDRESS"` and an unset variable
   */
  text(option: string): string | undefined {
    const value = textsOf(this.#value(option)).at(-1)
    if (value === '') throw this.error(option, 'it has no value')
    return value
  }

  /**
   * Returns the value of an option that takes one address.
   *
   * @throws {UsageError} if the command line repeats the option
   */
  address(option: string): string | undefined {
    const { length } = textsOf(this.#parsed[option])
    if (length > 1) throw new UsageError(`cannot use ${this.nameOf(option)} ${length} times: it takes one address`)
    return this.text(option)
  }

  /** Returns all values of an option: first the values from files, then the values from the command line. */
  all(option: string): string[] {
    return [...textsOf(this.#files.options[option]), ...textsOf(this.#parsed[option])]
  }

  /** Creates the error for an invalid option. @param value - the value to show. Omit it if it is a secret */
  error(option: string, reason: string, value?: string): UsageError {
    const shown = value === undefined ? '' : ` ${JSON.stringify(value)}`
    return new UsageError(`cannot use ${this.nameOf(option)}${shown}: ${reason}`)
  }

  #value(option: string): unknown {
    return this.#parsed[option] ?? this.#files.options[option]
  }
}
