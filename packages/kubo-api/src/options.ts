/**
 * Parsers for the options of Kubo's commands. Every option of a command is declared in one of three ways: it is
 * implemented, it has no effect on the result (`noEffect`), or it is rejected with an error that names it (`refused`).
 *
 * @see https://github.com/ipfs/go-ipfs-cmds/blob/master/option.go
 */

import { orUndefined } from '@quorate/base'
import { BadRequestError, parseDuration } from '@quorate/client/api'

/**
 * Parses one option. `values` has every value that the request gives for the option, and is empty if the option is
 * absent.
 *
 * @throws {BadRequestError} if a value is invalid
 */
export type Option<T> = (values: readonly string[], name: string) => T
/** Option parsers by name. Aliases follow the name after `|`, as in `recursive|r`. */
export type Options = Readonly<Record<string, Option<unknown>>>
export type Values<Declared extends Options> = {
  readonly [Key in keyof Declared as Key extends `${infer Name}|${string}` ? Name : Key]: ReturnType<Declared[Key]>
}

export const quoted = (text: string): string => JSON.stringify(text.slice(0, 80))

/**
 * Creates a type of option that takes a single value.
 *
 * @param parse - returns undefined for an invalid value
 * @param empty - the value that an empty string stands for. If it is omitted, an empty string means that the option is
 *   absent
 */
function single<T>(type: string, parse: (text: string) => T | undefined, empty?: T) {
  return <Default extends T | undefined = undefined>(
    absent?: Default
  ): Option<Default extends undefined ? T | undefined : T> =>
    (values, name) => {
      const read = values.map((text) => {
        const value = text === '' ? (empty ?? absent) : parse(text)
        if (value !== undefined || text === '') return value
        throw new BadRequestError(`could not convert value ${quoted(text)} to type "${type}" (for option "-${name}")`)
      })
      if (new Set(read).size > 1)
        throw new BadRequestError(
          `expected key ${name} to have only a single value, received ${quoted(values.join(' '))}`
        )
      return (read[0] ?? absent) as never
    }
}

const truthOf = (text: string): boolean | undefined =>
  /^(?:1|t|true)$/i.test(text) ? true : /^(?:0|f|false)$/i.test(text) ? false : undefined

/**
 * `flag`, `text`, `integer` and `duration` each take the option's default value and return its parser. As in Kubo, a
 * flag that is given without a value is true.
 */
export const flag = single('bool', truthOf, true)
export const text = single('string', (value) => value)
export const integer = single('int', (value) => (/^[+-]?\d{1,19}$/.test(value) ? Number(value) : undefined))
/** An option for a duration such as `5s`. The parsed value is in milliseconds. */
export const duration = single('duration', (value) => orUndefined(() => parseDuration(value)))

/**
 * An option that is accepted and ignored, because it does not affect the result or is used only by the calling program.
 */
export const noEffect: Option<undefined> = () => undefined

/**
 * Declares an unsupported option. A request that sets it fails with `reason`, unless the value is the option's default.
 *
 * @param option - parses the value and supplies the default
 */
export function refused<T>(reason: string, option: Option<T>): Option<undefined> {
  return (values, name) => {
    const value = option(values, name)
    if (value === option([], name)) return undefined
    throw new BadRequestError(`--${name}=${String(value).slice(0, 80)} is not supported: ${reason}`)
  }
}

/** Returns the names and aliases of the declared options. */
export const namesOf = (declared: Options = {}): string[] => Object.keys(declared).flatMap((key) => key.split('|'))

/** These options make Kubo announce new content at once. Here each holder announces its own copy anyway. */
export const FAST_PROVIDE = {
  'fast-provide-root': noEffect,
  'fast-provide-dag': noEffect,
  'fast-provide-wait': noEffect
}

/** Parses the declared options from a query. `unknown-options.ts` handles the other parameters. */
export function readOptions<Declared extends Options>(declared: Declared, query: URLSearchParams): Values<Declared> {
  const entries = Object.entries(declared).map(([key, option]) => {
    const names = key.split('|')
    const values = names.flatMap((name) => query.getAll(name))
    return [names[0], option(values, names[0]!)]
  })
  return Object.fromEntries(entries) as Values<Declared>
}
