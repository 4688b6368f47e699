/** Where the proxy is meant to answer otherwise than Kubo. docs/reference/compatibility.md links to this list. */

import type { Case } from './generate.ts'
import type { Call, Json } from './rpc.ts'

/** What a node did with a command. */
export interface Outcome {
  readonly error?: string
  readonly result?: unknown
  readonly pins: readonly string[]
}

export interface Difference {
  readonly reason: string
  /** @returns Kubo's outcome with this difference and no other, or undefined if the difference does not apply */
  readonly expect: (generated: Case, kubo: Outcome, proxy: Outcome) => Outcome | undefined
}

/** The parts of Kubo's errors that clients look for. The other wording may differ. */
export const PHRASES = [
  'not pinned',
  'pinned recursively',
  'no link named',
  'this dag node is a directory',
  'invalid path',
  'could not find'
]

const optionOf = ({ options = {} }: Call, names: string): string | undefined =>
  names
    .split('|')
    .map((name) => options[name])
    .find((value) => value !== undefined)
const isOn = (call: Call, names: string): boolean => /^(true|1|)$/i.test(optionOf(call, names) ?? 'false')

function pinsBefore({ before }: Case): string[] {
  const pins = before.filter(({ command }) => command === 'pin/add')
  return pins
    .map((pin) =>
      `${pin.args![0]} ${isOn(pin, 'recursive') ? 'recursive' : 'direct'} ${pin.options?.name ?? ''}`.trim()
    )
    .sort()
}

/** Applies `change` to the entries of an answer of `pin/ls`, streamed or not. */
function changeListed(outcome: Outcome, change: (entries: Json[]) => Json[]): Outcome | undefined {
  const lines = outcome.result as Json[] | undefined
  if (lines === undefined) return undefined
  if (lines.length !== 1 || lines[0]!.Cid !== undefined) return { ...outcome, result: change(lines) }
  const entries = change(Object.entries(lines[0]!.Keys ?? {}).map(([Cid, entry]) => ({ Cid, ...entry })))
  return { ...outcome, result: [{ Keys: Object.fromEntries(entries.map(({ Cid, ...entry }) => [Cid, entry])) }] }
}

export const DIFFERENCES: readonly Difference[] = [
  {
    reason: 'All arguments are checked before a pin changes. Kubo keeps what it did before the wrong one.',
    expect: (generated, kubo, proxy) => {
      const { command, args = [], parts } = generated.call
      const isAboutSeveral = ['pin/add', 'pin/rm'].includes(command) && (args.length > 1 || parts !== undefined)
      if (!isAboutSeveral || kubo.error === undefined || proxy.error === undefined) return undefined
      return { error: proxy.error, pins: pinsBefore(generated) }
    }
  },
  {
    reason: 'pin/ls without a type lists only roots, and an empty list has Keys, as in IPFS Cluster.',
    expect: ({ call }, kubo) => {
      if (call.command !== 'pin/ls') return undefined
      const hasType = optionOf(call, 'type|t') !== undefined
      return changeListed(kubo, (entries) => entries.filter(({ Type }) => hasType || Type !== 'indirect'))
    }
  },
  {
    reason: 'pin/ls names a CID once, also if the arguments repeat it.',
    expect: ({ call }, kubo) =>
      call.command === 'pin/ls'
        ? changeListed(kubo, (entries) => [...new Map(entries.map((entry) => [entry.Cid, entry])).values()])
        : undefined
  },
  {
    reason: 'pin/ls has the names of pins also without --names, because they cost nothing.',
    expect: ({ call }, kubo, proxy) => {
      if (call.command !== 'pin/ls' || isOn(call, 'names')) return undefined
      const names = new Map<unknown, unknown>()
      changeListed(proxy, (entries) => entries.filter(({ Cid, Name }) => Name && names.set(Cid, Name)))
      return changeListed(kubo, (entries) =>
        entries.map((entry) => (names.has(entry.Cid) ? { ...entry, Name: names.get(entry.Cid) } : entry))
      )
    }
  },
  {
    reason: 'A path in /ipld/ also follows the names in a UnixFS folder.',
    expect: ({ call }, kubo, proxy) =>
      call.args?.[0]?.startsWith('/ipld/') && kubo.error?.includes('no link named') && proxy.error === undefined
        ? proxy
        : undefined
  },
  {
    reason: 'get --compress sends a folder or a link as an archive. Kubo needs --archive for that.',
    expect: ({ call }, kubo, proxy) =>
      call.command === 'get' && isOn(call, 'compress|C') && kubo.error === 'file is not regular' ? proxy : undefined
  },
  {
    reason: 'add --only-hash names the CIDs of a real add. Kubo loses files and --max-directory-links in that mode.',
    expect: ({ call }, kubo, proxy) => {
      if (call.command !== 'add' || !isOn(call, 'only-hash|n') || proxy.error !== undefined) return undefined
      const isLost = kubo.error?.includes('could not find') ?? optionOf(call, 'max-directory-links') !== undefined
      return isLost ? { result: proxy.result, pins: kubo.pins } : undefined
    }
  },
  {
    reason: 'add --wrap-with-directory takes a folder without a name as the wrapper. Kubo fails.',
    expect: ({ call }, kubo, proxy) =>
      call.command === 'add' && kubo.error === 'no path given to Mkdir' && proxy.error === undefined ? proxy : undefined
  },
  {
    reason: 'block/put --pin refuses a block that its codec cannot decode, because its links are unknown.',
    expect: ({ call }, _kubo, proxy) =>
      call.command === 'block/put' && isOn(call, 'pin') && proxy.error?.includes('is malformed') ? proxy : undefined
  },
  {
    reason: 'files/stat accepts --hash together with --size. They only select what the client prints.',
    expect: ({ call }, kubo, proxy) =>
      call.command === 'files/stat' && kubo.error?.includes('format was set by multiple options') ? proxy : undefined
  }
]
