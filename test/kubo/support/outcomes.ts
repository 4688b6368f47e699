/** The outcome of a command, when two outcomes agree, and the helpers with which `differences.ts` reads cases and outcomes. */

import { isDeepStrictEqual } from 'node:util'
import { bases } from 'multiformats/basics'
import { CID } from 'multiformats/cid'
import type { Case } from './generate.ts'
import type { Call, Json } from './rpc.ts'

/** What a node did with a command. */
export interface Outcome {
  readonly error?: string
  /** Kubo has no such error, so the proxy's message must contain all of `error`. */
  readonly isOwnError?: true
  readonly result?: unknown
  readonly pins: readonly string[]
}

/** The parts of Kubo's errors that clients look for. The other wording may differ. */
const PHRASES = [
  'not pinned',
  'pinned recursively',
  'no link named',
  'this dag node is a directory',
  'invalid path',
  'could not find'
]

export function agree(expected: Outcome, proxy: Outcome): boolean {
  const { error, isOwnError } = expected
  if (!isDeepStrictEqual(expected.pins, proxy.pins)) return false
  if (error === undefined || proxy.error === undefined) return isDeepStrictEqual(expected, proxy)
  const phrases = isOwnError ? [error] : PHRASES.filter((phrase) => error.includes(phrase))
  return phrases.every((phrase) => proxy.error!.includes(phrase))
}

export const refusal = (error: string, pins: readonly string[]): Outcome => ({ error, isOwnError: true, pins })

export const optionOf = ({ options = {} }: Call, names: string): string | undefined =>
  names
    .split('|')
    .map((name) => options[name])
    .find((value) => value !== undefined)

export const isOn = (call: Call, names: string): boolean => /^(true|1|)$/i.test(optionOf(call, names) ?? 'false')

/** The case with another request. @param removed - the names of options, separated by `|` */
export function changed({ before, call }: Case, change: Partial<Call>, removed = ''): Case {
  const kept = Object.entries(call.options ?? {}).filter(([name]) => !removed.split('|').includes(name))
  return { before, call: { ...call, ...change, options: { ...Object.fromEntries(kept), ...change.options } } }
}

/** One case for each argument, whether the URL or the body has it. */
export function withEachArgument({ before, call: { parts, ...call } }: Case): Case[] {
  const args = call.args ?? `${parts?.[0]?.content ?? ''}`.split('\n').filter((line) => line !== '')
  return args.map((arg) => ({ before, call: { ...call, args: [arg] } }))
}

export const pinsBefore = ({ before }: Case): { cid: string; type: string; name: string }[] =>
  before
    .filter(({ command }) => command === 'pin/add')
    .map((pin) => ({
      cid: pin.args![0]!,
      type: isOn(pin, 'recursive') ? 'recursive' : 'direct',
      name: pin.options?.name ?? ''
    }))

export const parseCid = (text: string): CID =>
  CID.parse(text, Object.values(bases).find(({ prefix }) => text.startsWith(prefix))?.decoder)

/** A CID as the options `--cid-base` and `--upgrade-cidv0-in-output` of the call ask for it. */
export function cidText(call: Call, text: string): string {
  const [cid, base] = [parseCid(text), optionOf(call, 'cid-base') as keyof typeof bases | undefined]
  const option = 'upgrade-cidv0-in-output'
  const upgrades = optionOf(call, option) === undefined ? (base ?? 'base58btc') !== 'base58btc' : isOn(call, option)
  return cid.version === 0 && !upgrades ? text : cid.toV1().toString(bases[base ?? 'base32'])
}

export const linesIn = ({ result }: Outcome): Json[] => (result as Json[] | undefined) ?? []

/** The entries of an answer of `pin/ls`, streamed or not. */
export const listedIn = (outcome: Outcome): Json[] =>
  linesIn(outcome).flatMap((line) =>
    line.Cid === undefined ? Object.entries(line.Keys ?? {}).map(([Cid, entry]) => ({ Cid, ...entry })) : [line]
  )

/** The answer of `pin/ls` with these entries. */
export function listing(call: Call, entries: readonly Json[], pins: readonly string[]): Outcome {
  if (isOn(call, 'stream|s'))
    return { result: entries.toSorted((a, b) => JSON.stringify(a).localeCompare(JSON.stringify(b))), pins }
  const Keys = Object.fromEntries(entries.map(({ Cid, ...entry }) => [Cid, { Name: '', ...entry }]))
  return { result: [{ Keys }], pins }
}
