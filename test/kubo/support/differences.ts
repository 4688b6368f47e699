/** Where the proxy is meant to answer otherwise than Kubo. docs/reference/compatibility.md links to this list. */

import { CID } from 'multiformats/cid'
import { type Case, CUT_DOCUMENT, WRONG_VALUES } from './generate.ts'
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

/** The generated options that change no answer. */
const WITHOUT_EFFECT: Readonly<Record<string, readonly string[]>> = {
  add: ['quieter'],
  'dag/export': ['progress'],
  'dag/import': ['silent'],
  'pin/add': ['progress'],
  'pin/ls': ['quiet'],
  ls: ['headers', 'long'],
  'files/stat': ['hash', 'size']
}

/** The only line of an answer. */
const lineOf = ({ result }: Outcome): Json | undefined => (result as Json[] | undefined)?.[0]
const isEqualWithout = (pattern: RegExp, ...outcomes: Outcome[]): boolean =>
  new Set(outcomes.map((outcome) => JSON.stringify(outcome).replace(pattern, ''))).size === 1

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
  },
  {
    reason: 'The value of an option that changes no answer is not checked.',
    expect: ({ call }, kubo, proxy) =>
      WITHOUT_EFFECT[call.command]?.some((name) => kubo.error?.includes(`(for option "-${name}")`)) ? proxy : undefined
  },
  {
    reason: 'dag/put refuses a document that is cut off. Kubo drops it and the later ones without an error.',
    expect: ({ call }, kubo, proxy) => {
      if (!call.parts?.some(({ content }) => content === CUT_DOCUMENT)) return undefined
      // Behind the proxy, Kubo drops it too. What it has reported is pinned.
      return proxy.error === 'unexpected EOF' ? proxy : { ...kubo, pins: isOn(call, 'pin') ? proxy.pins : kubo.pins }
    }
  },
  {
    reason: 'dag/put --pin pins each document before it reports it, so those before a wrong one stay pinned.',
    expect: ({ call }, kubo, proxy) =>
      call.command === 'dag/put' &&
      isOn(call, 'pin') &&
      kubo.error !== undefined &&
      proxy.pins.length < (call.parts?.length ?? 0)
        ? { ...kubo, pins: proxy.pins }
        : undefined
  },
  {
    reason: 'add refuses an unknown chunker also if it gets only folders.',
    expect: ({ call }, _kubo, proxy) =>
      proxy.error?.includes('unrecognized chunker') && WRONG_VALUES.includes(optionOf(call, 'chunker|s') ?? '')
        ? proxy
        : undefined
  },
  {
    reason: 'dag/stat answers for a DAG without bytes. Kubo divides by zero.',
    expect: (_generated, kubo, proxy) => (kubo.error === 'json: unsupported value: NaN' ? proxy : undefined)
  },
  {
    reason: 'pin/rm accepts a pin twice among its arguments. Kubo removes it, and then fails.',
    expect: ({ call }, kubo, proxy) => {
      const removed = lineOf(proxy)?.Pins as string[] | undefined
      const isRepeated = call.command === 'pin/rm' && removed !== undefined && new Set(removed).size < removed.length
      return isRepeated && kubo.error?.includes('not pinned') ? proxy : undefined
    }
  },
  {
    reason: 'pin/update also replaces the options of a pin that exists, as in IPFS Cluster. So it can be repeated.',
    expect: (_generated, kubo, proxy) => (kubo.error === "'to' cid was already recursively pinned" ? proxy : undefined)
  },
  {
    reason: 'pin/ls may name another of the pins that contain a block.',
    expect: (_generated, kubo, proxy) => (isEqualWithout(/(?<=indirect through )\w+/g, kubo, proxy) ? proxy : undefined)
  },
  {
    reason: 'pin/ls finds a block that a pin contains under the other version of its CID.',
    expect: ({ call }, kubo, proxy) => {
      if (call.command !== 'pin/ls' || !kubo.error?.includes('not pinned')) return undefined
      // The document in DAG-CBOR links to the tree of version 0.
      const isOtherVersion = ({ Cid, Type }: Json): boolean =>
        `${Type}`.startsWith('indirect through ') &&
        (`${Cid}`.startsWith('Qm') !== `${Type}`.includes(' Qm') || /^bafybei.* bafyrei/.test(`${Cid} ${Type}`))
      const found = changeListed(proxy, (entries) => entries.filter(isOtherVersion))
      return JSON.stringify(found?.result ?? '').includes('indirect') ? proxy : undefined
    }
  },
  {
    reason: 'files/ls needs a path, because there is no mutable file system.',
    expect: ({ call }, _kubo, proxy) =>
      call.command === 'files/ls' && call.args === undefined && proxy.error?.includes('no mutable file system')
        ? proxy
        : undefined
  },
  {
    reason: 'files/ls obeys --cid-base also for a folder, and has the order of the blocks. `ipfs` sorts by itself.',
    expect: ({ call }, kubo, proxy) => {
      const isInBase = optionOf(call, 'cid-base|upgrade-cidv0-in-output') !== undefined
      const [theirs, ours] = [kubo, proxy].map((outcome) =>
        (lineOf(outcome)?.Entries as Json[] | undefined)
          ?.map((entry) => JSON.stringify(isInBase ? { ...entry, Hash: '' } : entry))
          .sort()
          .join()
      )
      return theirs !== undefined && theirs === ours ? proxy : undefined
    }
  },
  {
    reason: 'refs --unique takes both versions of a CID as the same block.',
    expect: ({ call }, kubo) => {
      if (call.command !== 'refs' || !isOn(call, 'unique|u') || kubo.result === undefined) return undefined
      const seen = new Set<string>()
      const isNew = ({ Ref }: Json): boolean => {
        const last = `${Ref}`.split(' ').at(-1)!
        const key = last.startsWith('Qm') ? String(CID.parse(last).toV1()) : last
        return key === '' || seen.size < seen.add(key).size
      }
      return { ...kubo, result: (kubo.result as Json[]).filter(isNew) }
    }
  },
  {
    reason: 'pin/update makes a direct pin recursive. Kubo keeps both.',
    expect: ({ call }, kubo) => {
      const isAlsoRecursive = (pin: string): boolean =>
        pin.includes(' direct') && kubo.pins.some((other) => other.startsWith(`${pin.split(' ')[0]} recursive`))
      return call.command === 'pin/update'
        ? { ...kubo, pins: kubo.pins.filter((pin) => !isAlsoRecursive(pin)) }
        : undefined
    }
  },
  {
    reason:
      'pin/ls --names gives each of several arguments its own type and name. Kubo can exchange them, and lose one if another is repeated.',
    expect: ({ call }, kubo, proxy) => {
      const hasNames = isOn(call, 'names') || optionOf(call, 'name|n') !== undefined
      if (call.command !== 'pin/ls' || !hasNames || (call.args?.length ?? 0) < 2) return undefined
      const parts = (outcome: Outcome): Set<unknown> => {
        const found = new Set()
        changeListed(outcome, (entries) => entries.filter(({ Cid, Type }) => found.add(Cid).add(Type)))
        return found
      }
      const [theirs, ours] = [parts(kubo), parts(proxy)]
      const isRepeated = new Set(call.args!.map((arg) => arg.replace(/^\/ip(fs|ld)\//, ''))).size < call.args!.length
      const isSame = theirs.isSubsetOf(ours) && (isRepeated || theirs.size === ours.size)
      return kubo.error === undefined && isSame ? { ...proxy, pins: kubo.pins } : undefined
    }
  },
  {
    reason:
      'files/ls gives an empty list for an empty folder, and files/stat a local size of 0. Kubo has no value there.',
    expect: ({ call }, kubo) => {
      const line = lineOf(kubo)
      if (line?.Entries === null) return { ...kubo, result: [{ Entries: [] }] }
      return call.command === 'files/stat' && line?.WithLocality
        ? { ...kubo, result: [{ SizeLocal: 0, ...line }] }
        : undefined
    }
  }
]
