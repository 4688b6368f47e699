/**
 * Parses the options and operands of one command with yargs. Each value is validated when the command reads it. An
 * error message names the option, its value and the allowed values.
 */

import { parseSize } from '@quorate/base/format-bytes'
import { errorInLines } from '@quorate/base/printable'
import { formatContentPath, parseContentPath, parseHumanDuration } from '@quorate/client'
import yargs, { type Argv, type Options } from 'yargs'
import { suggestOption } from './global-options.ts'
import { CtlError, errorMessage, type Io } from './io.ts'

export interface ParseInit {
  readonly options: Readonly<Record<string, Options>>
  /** The usage text at the top of the help. */
  readonly usage: string
  readonly io: Io
}

export class Arguments {
  readonly operands: readonly string[]
  readonly #values: Readonly<Record<string, unknown>>
  readonly #parser: Argv

  private constructor(values: Readonly<Record<string, unknown>>, parser: Argv) {
    this.operands = (values._ as unknown[]).map(String)
    this.#values = values
    this.#parser = parser
  }

  /**
   * Parses the words that follow the name of a command.
   *
   * @throws {CtlError} if an option is unknown or its value is missing
   */
  static async parse(words: readonly string[], init: ParseInit): Promise<Arguments> {
    const parser = yargs()
      .scriptName('')
      .locale('en')
      .parserConfiguration({
        'boolean-negation': false,
        'camel-case-expansion': false,
        'dot-notation': false,
        'greedy-arrays': false,
        'parse-numbers': false,
        'parse-positional-numbers': false
      })
      .help(false)
      .version(false)
      .usage(init.usage)
      .wrap(Math.max(40, Math.min(init.io.columns, 120)))
      .options(withRequiredValues(init.options))
      .strictOptions()
      .exitProcess(false)
      .fail(false)
    let values: Record<string, unknown>
    try {
      values = await parser.parseAsync(withTwoDashes(words, init.options))
    } catch (error) {
      const question = suggestOption(words, init.options)
      throw errorInLines(
        (text) => new CtlError(text, { cause: error }),
        [`${errorMessage(error)}. --help lists the options`, question]
      )
    }
    return new Arguments(values, parser)
  }

  async help(): Promise<string> {
    return await this.#parser.getHelp()
  }

  /** Returns the last value given for an option, or `''` if the option is absent. */
  text(name: string): string {
    const value = this.#last(name)
    return typeof value === 'string' ? value : ''
  }

  flag(name: string): boolean {
    return this.#last(name) === true
  }

  has(name: string): boolean {
    return this.#values[name] !== undefined
  }

  /**
   * Returns the value of an option as an integer, or 0 if the option is absent.
   *
   * @throws {CtlError} if the value is not an integer
   */
  integer(name: string): number {
    const text = this.text(name)
    if (text === '') return 0
    const value = /^[-+]?\d{1,15}$/.test(text) ? Number(text) : Number.NaN
    if (Number.isNaN(value)) throw new CtlError(`option --${name} must be an integer, not ${JSON.stringify(text)}`)
    return value
  }

  /**
   * Returns the value of an option such as `20MB`, `512KiB` or `1000`, in bytes. Returns 0 if the option is absent.
   *
   * @throws {CtlError} if the value is not a size
   */
  size(name: string): number {
    const text = this.text(name)
    if (/^(?:[-+]?\d{1,15})?$/.test(text)) return this.integer(name)
    const bytes = parseSize(text)
    if (bytes !== undefined) return bytes
    throw new CtlError(`option --${name} must be a size such as 20MB or 512KiB, not ${JSON.stringify(text)}`)
  }

  /**
   * Returns the value of an option, which must be one of `words`.
   *
   * @param fallback - used if the option is absent or empty
   * @throws {CtlError} if the value is not one of `words`
   */
  choice<const T extends string>(name: string, words: readonly T[], fallback?: T): T {
    const text = this.text(name) || (fallback ?? '')
    const word = words.find((known) => known === text)
    if (word !== undefined) return word
    throw new CtlError(`option --${name} must be ${words.join(' or ')}, not ${JSON.stringify(text)}`)
  }

  /** Returns all values of an option that may be repeated. */
  all(name: string): string[] {
    const value = this.#values[name]
    return (Array.isArray(value) ? value : value === undefined ? [] : [value]).map(String)
  }

  /**
   * Applies `parse` to the value of an option.
   *
   * @throws {CtlError} if `parse` throws. The message names the option
   */
  parsed<T>(name: string, parse: (text: string) => T): T {
    return parseOption(`--${name}`, this.text(name), parse)
  }

  #last(name: string): unknown {
    const value = this.#values[name]
    return Array.isArray(value) ? value.at(-1) : value
  }
}

/**
 * Applies `parse` to the text of an option or operand.
 *
 * @throws {CtlError} if `parse` throws. The message includes `name`
 */
export function parseOption<T>(name: string, text: string, parse: (text: string) => T): T {
  try {
    return parse(text)
  } catch (error) {
    if (error instanceof CtlError) throw error
    throw new CtlError(errorMessage(error), {
      doing: `parsing ${name}`,
      cause: error
    })
  }
}

/**
 * Converts `--expire-in` to an absolute time in milliseconds. Returns undefined if the option is absent.
 *
 * @throws {CtlError} if the value is not a duration of at least one second
 */
export function readExpiry(args: Arguments): number | undefined {
  if (!args.has('expire-in')) return undefined
  const ms = args.parsed('expire-in', parseHumanDuration)
  if (ms < 1000) throw new CtlError(`option --expire-in must be at least 1s, not ${args.text('expire-in')}`)
  return Date.now() + ms
}

/**
 * Converts a CID or a content path to a canonical path.
 *
 * @throws {CtlError} if the text is neither
 */
export function readContent(text: string): string {
  if (text.includes('://')) {
    throw new CtlError(`${JSON.stringify(text)} is a link. Give its CID, or its path from /ipfs/ or /ipns/ on`)
  }
  return parseOption('CID or path', text, (given) =>
    formatContentPath(parseContentPath(given.startsWith('/') ? given : `/ipfs/${given}`))
  )
}

/**
 * Checks that a path can be followed, which requires an `/ipns/` path.
 *
 * @throws {CtlError} for any other path
 */
export function checkFollowed(path: string): void {
  if (!path.startsWith('/ipns/'))
    throw new CtlError(`only a path that begins with /ipns/ can be followed, not ${JSON.stringify(path)}`)
}

/**
 * Rewrites long options that were given with one dash, such as `-wan`, to use two dashes. Users of `consul` write
 * options that way, and yargs would read `-wan` as three short options.
 */
function withTwoDashes(words: readonly string[], options: Readonly<Record<string, Options>>): string[] {
  const names = new Set(Object.entries(options).flatMap(([name, { alias = [] }]) => [name, alias].flat()))
  const end = words.includes('--') ? words.indexOf('--') : words.length
  return words.map((word, at) => (at < end && names.has(/^-([^-=][^=]+)/.exec(word)?.[1] ?? '') ? `-${word}` : word))
}

function withRequiredValues(options: Readonly<Record<string, Options>>): Record<string, Options> {
  return Object.fromEntries(
    Object.entries(options).map(([name, option]) => [
      name,
      option.type === 'boolean' ? option : { ...option, requiresArg: true }
    ])
  )
}
