/**
 * The kinds of options of Kubo's commands. Each option of a command is obeyed, has no effect on the result, or is refused by its name.
 *
 * @see https://github.com/ipfs/go-ipfs-cmds/blob/master/option.go
 */

import { orUndefined } from '@quorate/base'
import { BadRequestError, parseDuration } from '@quorate/client/api'

/** Reads the values of an option in a request, of which there may be none. @throws {BadRequestError} */
export type Option<T> = (values: readonly string[], name: string) => T
/** By their names. Other names of an option follow after `|`, as in `recursive|r`. */
export type Options = Readonly<Record<string, Option<unknown>>>
export type Values<Declared extends Options> = {
  readonly [Key in keyof Declared as Key extends `${infer Name}|${string}` ? Name : Key]: ReturnType<Declared[Key]>
}

export const quoted = (text: string): string => JSON.stringify(text.slice(0, 80))

/** @param parse - returns undefined for a wrong value. @param empty - the meaning of an empty value; without it, that is no value */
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

/** Each of these takes the default. As in Kubo, a flag without a value is on. */
export const flag = single('bool', truthOf, true)
export const text = single('string', (value) => value)
export const integer = single('int', (value) => (/^[+-]?\d{1,19}$/.test(value) ? Number(value) : undefined))
/** In milliseconds. */
export const duration = single('duration', (value) => orUndefined(() => parseDuration(value)))

/** An option that changes no result, or that only the client reads. */
export const noEffect: Option<undefined> = () => undefined

/** @param option - reads the value. It is accepted if it is the default of that, or one of `harmless` */
export function refused<T>(reason: string, option: Option<T>, ...harmless: readonly T[]): Option<undefined> {
  return (values, name) => {
    const value = option(values, name)
    if (value === option([], name) || harmless.includes(value)) return undefined
    throw new BadRequestError(`--${name}=${String(value).slice(0, 80)} is not supported: ${reason}`)
  }
}

/** Parameters that are not declared are ignored, as in Kubo. */
export function readOptions<Declared extends Options>(declared: Declared, query: URLSearchParams): Values<Declared> {
  const entries = Object.entries(declared).map(([key, option]) => {
    const names = key.split('|')
    const values = names.flatMap((name) => query.getAll(name))
    return [names[0], option(values, names[0]!)]
  })
  return Object.fromEntries(entries) as Values<Declared>
}
