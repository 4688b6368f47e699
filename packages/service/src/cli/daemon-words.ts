/**
 * Rewrites the arguments of `daemon` and `agent` from the forms of `consul agent` to those that yargs reads. Otherwise yargs would read `-server` as
 * six letters, and `-server=1` as false. Called by `main.ts`.
 */

import { UsageError } from '../node/terminal/values.ts'
import { nodeOptions } from './daemon-syntax.ts'
import { type MissingOption, missingOptions } from './missing-options.ts'

export interface CommandLine {
  readonly words: readonly string[]
  /** Each option as the user typed it, by its long name. */
  readonly typed: ReadonlyMap<string, string>
  readonly warnings: readonly string[]
}

/** Names of `consul agent` that differ from ours. */
const consulNames: ReadonlyMap<string, string> = new Map([
  ['dc', 'datacenter'],
  ['log-level', 'loglevel']
])

/** The spellings of Go's `strconv.ParseBool`. */
function truthOf(text: string): boolean | undefined {
  if (/^(?:1|t|true)$/i.test(text)) return true
  return /^(?:0|f|false)$/i.test(text) ? false : undefined
}

/** @throws {UsageError} for an option that is refused, or has a value that it cannot have */
export function readCommandLine(args: readonly string[]): CommandLine {
  const start = args.findIndex(
    (word, at) =>
      /^(?:agent|daemon|join|init|state|recover)$/.test(word) &&
      !/^(?:-[cl]|--config|--data-dir)$/.test(args[at - 1] ?? '')
  )
  const command = args[start] ?? ''
  const typed = new Map<string, string>()
  if (!['agent', 'daemon', 'join'].includes(command)) return { words: args, typed, warnings: [] }
  const words = args.slice(0, start + 1)
  const warnings = new Map<string, string>()
  for (let at = start + 1; at < args.length; at++) {
    const word = args[at] ?? ''
    const option = readOption(word, args[at + 1])
    if (option === undefined) {
      if (word === '-j' && command !== 'agent') requireAddress(word, args[at + 1])
      words.push(word)
      continue
    }
    const missing = missingOptions.get(option.written)
    if (missing === undefined) {
      words.push(rewrite(option, command, typed) ?? word)
      continue
    }
    const takesNext = option.attached === undefined && missing.isSwitch !== true && option.next !== undefined
    if (takesNext) at++
    const warning = judge(option.asTyped, missing, takesNext ? option.next : option.attached)
    if (warning !== undefined) warnings.set(option.written, warning)
  }
  return { words, typed, warnings: [...warnings.values()] }
}

/** Undefined unless the word is a long option, with one dash or two. `next` is the following word, unless that is an option. */
function readOption(word: string, following: string | undefined) {
  const [, dashes, written, attached] = /^(--?)([a-z][\w-]+)(?:=(.*))?$/s.exec(word) ?? []
  if (written === undefined) return undefined
  return {
    written,
    asTyped: `${dashes}${written}`,
    attached,
    next: /^-\D/.test(following ?? '') ? undefined : following
  }
}

type LongOption = NonNullable<ReturnType<typeof readOption>>

/** @param typed - gets the option @returns the word for yargs; undefined if it stays as it is */
function rewrite(given: LongOption, command: string, typed: Map<string, string>): string | undefined {
  const { written, asTyped, attached, next } = given
  // The word after an option of `join` may be the invitation, which is longer than any name or address.
  const isInvitation = command === 'join' && next !== undefined && next.length > 64 && !next.includes('{{')
  const value = attached ?? (isInvitation ? undefined : next)
  const name = longName(written, value, command)
  if (name === 'bootstrap') requireAddress(asTyped, value)
  const option = Object.hasOwn(nodeOptions, name) ? nodeOptions[name] : undefined
  // Under `daemon`, another word with one dash is a group of letters, such as `-xd`.
  if (option === undefined && command !== 'agent' && !['bootstrap', 'loglevel', 'help'].includes(name)) return undefined
  typed.set(name, asTyped)
  if (attached === undefined) return `--${name}`
  return `--${name}=${option?.type === 'boolean' ? requireTruth(asTyped, attached) : attached}`
}

function longName(written: string, value: string | undefined, command: string): string {
  const hasText = value !== undefined && truthOf(value) === undefined
  if (written === 'client' && hasText) return 'client-addr'
  if (written === 'auto-join' && hasText) return 'auto-join-name'
  return written === 'bootstrap' && command === 'agent' ? 'bootstrap-single' : (consulNames.get(written) ?? written)
}

/** @returns the warning, unless the option asks for nothing. @throws {UsageError} if it is refused */
function judge(asTyped: string, option: MissingOption, value: string | undefined): string | undefined {
  const given = option.isSwitch === true ? String(requireTruth(asTyped, value ?? 'true')) : value
  if (given !== undefined && given === option.off) return undefined
  if (option.isRefused === true) throw new UsageError(`cannot use ${asTyped}: ${option.reason}`)
  return `${asTyped} is ignored: ${option.reason}`
}

function requireTruth(asTyped: string, text: string): boolean {
  const truth = truthOf(text)
  if (truth !== undefined) return truth
  throw new UsageError(`cannot use ${asTyped}=${text}: it must be true or false`)
}

/** `--bootstrap $ADDRESS` with an unset variable must not start a cluster, as `-bootstrap` of Consul would. */
function requireAddress(asTyped: string, value: string | undefined): void {
  if (value !== undefined && !value.startsWith('-') && truthOf(value) === undefined) return
  throw new UsageError(
    `cannot use ${asTyped} without an address: it joins the cluster of a member. To start a new cluster of this peer alone, use --bootstrap-single`
  )
}
