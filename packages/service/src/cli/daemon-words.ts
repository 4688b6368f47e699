/**
 * Rewrites the arguments of `daemon`, `agent` and `join` from the syntax of `consul agent` to the syntax of yargs.
 * Otherwise yargs would read `-server` as six one-letter options, and `-server=1` as false. Called by `main.ts`.
 */

import { UsageError } from '../node/terminal/values.ts'
import { nodeOptions } from './daemon-syntax.ts'
import { type MissingOption, missingOptions } from './missing-options.ts'

export interface CommandLine {
  readonly words: readonly string[]
  /** Maps the long name of each option to the spelling that the user typed. */
  readonly typed: ReadonlyMap<string, string>
  readonly warnings: readonly string[]
}

/** Maps option names of `consul agent` to Quorate's names, where the two differ. */
const consulNames: ReadonlyMap<string, string> = new Map([
  ['dc', 'datacenter'],
  ['log-level', 'loglevel']
])

/** Parses a boolean in the spellings that Go's `strconv.ParseBool` accepts. Returns undefined for any other text. */
function truthOf(text: string): boolean | undefined {
  if (/^(?:1|t|true)$/i.test(text)) return true
  return /^(?:0|f|false)$/i.test(text) ? false : undefined
}

/**
 * Rewrites the arguments for yargs. Unsupported options of Consul are dropped with a warning, or refused.
 *
 * @throws {UsageError} if an option is refused or has an invalid value
 */
export function readCommandLine(args: readonly string[]): CommandLine {
  const start = args.findIndex(
    (word, at) =>
      /^(?:agent|daemon|join|init|state|recover|config|migrate)$/.test(word) &&
      !/^(?:-[cl]|--config|--data-dir)$/.test(args[at - 1] ?? '')
  )
  const command = args[start] ?? ''
  const typed = new Map<string, string>()
  if (!['agent', 'daemon', 'join'].includes(command)) return { words: args.map(withTruth), typed, warnings: [] }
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

/** Checks the value of `--private=…` and `--close-apis=…`. yargs would read `1` or `yes` as false without a word. */
function withTruth(word: string): string {
  const [, option, value] = /^(--private|--close-apis)=(.*)$/s.exec(word) ?? []
  return option === undefined ? word : `${option}=${requireTruth(option, value!)}`
}

/**
 * Parses a word as a long option with one or two dashes, and returns undefined if it is not one. In the result,
 * `attached` is the text after `=`, and `next` is the following word unless that word is an option too.
 */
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

/**
 * Converts one option to the syntax of yargs.
 *
 * @param typed - receives the spelling that the user typed
 * @returns the word for yargs, or undefined if the original word can stay
 */
function rewrite(given: LongOption, command: string, typed: Map<string, string>): string | undefined {
  const { written, asTyped, attached, next } = given
  // With `join`, the word after an option may be the invitation instead of the option's value. An invitation is longer
  // than any name or address.
  const isInvitation = command === 'join' && next !== undefined && next.length > 64 && !next.includes('{{')
  const value = attached ?? (isInvitation ? undefined : next)
  const name = longName(written, value, command)
  if (name === 'bootstrap') requireAddress(asTyped, value)
  const option = Object.hasOwn(nodeOptions, name) ? nodeOptions[name] : undefined
  // Except with `agent`, any other word with one dash is a group of one-letter options, such as `-xd`.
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

/**
 * Handles an option of Consul that Quorate does not support.
 *
 * @returns a warning that the option is ignored, or undefined if its value turns the feature off anyway
 * @throws {UsageError} if the option is refused
 */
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

/**
 * Refuses `--bootstrap` without an address. Otherwise `--bootstrap $ADDRESS` with an unset variable would start a new
 * cluster, which is what Consul's `-bootstrap` means.
 */
function requireAddress(asTyped: string, value: string | undefined): void {
  if (value !== undefined && !value.startsWith('-') && truthOf(value) === undefined) return
  throw new UsageError(
    `cannot use ${asTyped} without an address: it joins the cluster of a member. To start a new cluster of this peer alone, use --bootstrap-single`
  )
}
