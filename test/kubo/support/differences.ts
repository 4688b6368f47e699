/**
 * Where the proxy is meant to answer otherwise than Kubo. docs/reference/compatibility.md links to this list.
 *
 * Each entry states the answer and the pins that it expects, often as Kubo's outcome for an equivalent request. An entry reads the proxy's outcome only
 * to choose among several correct answers. The entries apply in their order, so those that turn an error of Kubo into an answer come first.
 */

import { type Content, FOLDER } from './content.ts'
import { type Case, CUT_DOCUMENT, inCopies, WRONG_VALUES } from './generate.ts'
import {
  changed,
  cidText,
  isOn,
  linesIn,
  listedIn,
  listing,
  type Outcome,
  optionOf,
  parseCid,
  pinsBefore,
  refusal,
  withEachArgument
} from './outcomes.ts'
import { type Call, type Json, type Part, sorted } from './rpc.ts'

export interface Comparison {
  readonly proxy: Outcome
  /** Whether the peer behind the proxy uses a Kubo daemon. */
  readonly usesKubo: boolean
  /** Runs another case on Kubo. */
  readonly askKubo: (other: Case) => Promise<Outcome>
}

interface Context extends Comparison {
  /** Runs another case on Kubo, and applies the differences to its outcome. */
  readonly expectedFor: (other: Case) => Promise<Outcome>
}

export interface Difference {
  readonly reason: string
  /** A case in which the comparison fails without this entry. */
  readonly example: (roots: Content['named']) => Case
  /** @returns Kubo's outcome with this difference and no other, or undefined if the difference does not apply */
  readonly expect: (
    generated: Case,
    kubo: Outcome,
    context: Context
  ) => Outcome | undefined | Promise<Outcome | undefined>
}

/** The outcome that the proxy must have, given Kubo's outcome and these differences. */
export async function expectedOutcome(
  differences: readonly Difference[],
  generated: Case,
  kubo: Outcome,
  comparison: Comparison
): Promise<Outcome> {
  const expectedFor = async (other: Case): Promise<Outcome> =>
    expectedOutcome(differences, other, await comparison.askKubo(other), comparison)
  let outcome = kubo
  for (const { expect } of differences)
    outcome = (await expect(generated, outcome, { ...comparison, expectedFor })) ?? outcome
  return outcome
}

const request = (command: string, args: string[], options: Record<string, string> = {}, ...before: Call[]): Case => ({
  before,
  call: { command, args, options }
})
const upload = (command: string, options: Record<string, string>, ...parts: Part[]): Case => ({
  before: [],
  call: { command, options, parts }
})
const pin = (cid: string, options: Record<string, string> = {}): Call => ({
  command: 'pin/add',
  args: [cid],
  options: { recursive: 'true', ...options }
})
const body = (content: string): Part => ({ path: '', content })
const folder = (path: string): Part => ({ path, type: FOLDER })

/** The generated options that change no answer. */
const WITHOUT_EFFECT: Readonly<Record<string, readonly string[]>> = {
  add: ['quieter|Q'],
  'dag/export': ['progress|p'],
  'dag/import': ['silent'],
  'pin/ls': ['quiet|q'],
  ls: ['headers|v', 'long|l'],
  'files/stat': ['hash', 'size']
}

const THROUGH = 'indirect through '

async function resolve(path: string, { askKubo }: Context): Promise<string> {
  const [line] = linesIn(await askKubo(request('dag/resolve', [path])))
  return (line!.Cid as { '/': string })['/']
}

/** The recursive pins of the case that contain the block under either version of its CID. */
async function pinsAbove(generated: Case, block: string, { askKubo }: Context): Promise<string[]> {
  const found: string[] = []
  for (const { cid, type } of pinsBefore(generated)) {
    const refs = type === 'recursive' ? linesIn(await askKubo(request('refs', [cid], { recursive: 'true' }))) : []
    if (refs.some(({ Ref }) => parseCid(`${Ref}`).toV1().equals(parseCid(block).toV1()))) found.push(cid)
  }
  return found
}

/** One outcome for each case. They run one after the other, because each sets and removes pins. */
const outcomesOf = (cases: readonly Case[], ask: (one: Case) => Promise<Outcome>): Promise<Outcome[]> =>
  Array.fromAsync(cases, ask)

/** What `pin/ls` answers if each argument is looked up alone. */
async function listedOneByOne(generated: Case, kubo: Outcome, { expectedFor }: Context): Promise<Outcome> {
  const outcomes = await outcomesOf(withEachArgument(generated), expectedFor)
  return (
    outcomes.find(({ error }) => error !== undefined) ?? listing(generated.call, outcomes.flatMap(listedIn), kubo.pins)
  )
}

/** The pins of the first documents of `dag/put`: of at most `count`, and only as far as Kubo accepts them. */
async function pinsOfFirst(generated: Case, count: number, { askKubo }: Context): Promise<readonly string[]> {
  for (let length = count; length > 0; length--) {
    const { error, pins } = await askKubo(changed(generated, { parts: generated.call.parts!.slice(0, length) }))
    if (error === undefined) return pins
  }
  return []
}

const isListing = ({ command }: Call, { error }: Outcome): boolean => command === 'pin/ls' && error === undefined

export const DIFFERENCES: readonly Difference[] = [
  {
    reason: '--cid-base=base58btc leaves a CIDv0 as it is, as in Kubo 0.42. The Kubo of this test is older.',
    example: ({ tree }) => request('refs', [tree], { 'cid-base': 'base58btc' }),
    expect: ({ before, call, callOfKubo }, _kubo, { askKubo }) => {
      const upgrade = 'upgrade-cidv0-in-output'
      if (optionOf(call, 'cid-base') !== 'base58btc' || optionOf(call, upgrade) !== undefined) return undefined
      return askKubo(changed({ before, call: callOfKubo ?? call }, { options: { [upgrade]: 'false' } }))
    }
  },
  {
    reason: 'The value of an option that changes no answer is not checked.',
    example: ({ tree }) => request('ls', [tree], { headers: 'nonsense' }),
    expect: (generated, kubo, { expectedFor }) => {
      const wrong = WITHOUT_EFFECT[generated.call.command]?.find((names) =>
        names.split('|').some((name) => kubo.error?.includes(`(for option "-${name}")`))
      )
      return wrong === undefined ? undefined : expectedFor(changed(generated, {}, wrong))
    }
  },
  {
    reason: 'A path in /ipld/ also follows the names in a UnixFS folder.',
    example: ({ tree }) => request('resolve', [`/ipld/${tree}/a.txt`]),
    expect: async (generated, kubo, { expectedFor }) => {
      const path = generated.call.args?.[0]
      if (!path?.startsWith('/ipld/') || !kubo.error?.includes('no link named')) return undefined
      const inIpfs = await expectedFor(changed(generated, { args: [path.replace('/ipld/', '/ipfs/')] }))
      return JSON.parse(JSON.stringify(inIpfs).replace('"Path":"/ipfs/', '"Path":"/ipld/')) as Outcome
    }
  },
  {
    reason: 'get --compress sends a folder or a link as an archive. Kubo needs --archive for that.',
    example: ({ tree }) => request('get', [tree], { compress: 'true' }),
    expect: (generated, kubo, { expectedFor }) => {
      const { call } = generated
      const lacksArchive = call.command === 'get' && isOn(call, 'compress|C') && !isOn(call, 'archive|a')
      if (!lacksArchive || kubo.error !== 'file is not regular') return undefined
      return expectedFor(changed(generated, { options: { archive: 'true' } }, 'archive|a'))
    }
  },
  {
    reason: 'add --only-hash names the CIDs of a real add. Kubo loses files and --max-directory-links in that mode.',
    example: () =>
      upload(
        'add',
        { 'only-hash': 'true', 'max-directory-links': '1' },
        folder('site'),
        { path: 'site/a', content: 'a' },
        { path: 'site/b', content: 'b' }
      ),
    expect: (generated, kubo, { expectedFor }) => {
      const { call } = generated
      if (call.command !== 'add' || !isOn(call, 'only-hash|n')) return undefined
      const isLost = kubo.error?.includes('could not find') ?? optionOf(call, 'max-directory-links') !== undefined
      return isLost ? expectedFor(changed(generated, { options: { pin: 'false' } }, 'only-hash|n|pin-name')) : undefined
    }
  },
  {
    reason: 'add --wrap-with-directory takes a folder without a name as the wrapper. Kubo fails.',
    example: () => upload('add', { 'wrap-with-directory': 'true' }, folder(''), { path: 'a', content: 'a' }),
    expect: (generated, kubo, { expectedFor }) =>
      isOn(generated.call, 'wrap-with-directory|w') && kubo.error === 'no path given to Mkdir'
        ? expectedFor(changed(generated, {}, 'wrap-with-directory|w'))
        : undefined
  },
  {
    reason: 'add refuses an unknown chunker also if it gets only folders.',
    example: () => upload('add', { chunker: 'nonsense' }, folder('hollow')),
    expect: ({ call }, kubo) =>
      call.command === 'add' && kubo.error === undefined && WRONG_VALUES.includes(optionOf(call, 'chunker|s') ?? '')
        ? refusal('unrecognized chunker', [])
        : undefined
  },
  {
    reason: 'block/put --pin refuses a block that its codec cannot decode, because its links are unknown.',
    example: () =>
      upload('block/put', { 'cid-codec': 'dag-cbor', pin: 'true' }, body('dgood'), body('xbad'), body('dlast')),
    expect: async ({ call }, kubo, { proxy, askKubo }) => {
      if (call.command !== 'block/put' || !isOn(call, 'pin')) return undefined
      // The proxy only looks for links, so it may accept a block that Kubo cannot decode. The blocks before the refused one stay pinned.
      const keys = linesIn(kubo).map(({ Key }) => `${Key}`)
      const at = keys.findIndex((key) => proxy.error?.includes(key))
      if (at < 0 || (await askKubo(request('dag/get', [keys[at]!]))).error === undefined) return undefined
      const pins = kubo.pins.filter((one) => keys.slice(0, at).includes(one.split(' ')[0]!))
      return refusal(`${keys[at]} is malformed`, pins)
    }
  },
  {
    reason: 'files/stat accepts --hash together with --size. They only select what the client prints.',
    example: ({ tree }) => request('files/stat', [`/ipfs/${tree}`], { hash: 'true', size: 'true' }),
    expect: (generated, kubo, { expectedFor }) =>
      generated.call.command === 'files/stat' && kubo.error?.includes('format was set by multiple options')
        ? expectedFor(changed(generated, {}, 'hash|size'))
        : undefined
  },
  {
    reason: 'dag/put --pin pins each document before it reports it, so those before a wrong one stay pinned.',
    example: () => upload('dag/put', { pin: 'true' }, body('"first"'), body('wrong'), body('"last"')),
    expect: async (generated, kubo, context) => {
      const { call } = generated
      if (call.command !== 'dag/put' || !isOn(call, 'pin') || kubo.error === undefined) return undefined
      return { ...kubo, pins: await pinsOfFirst(generated, (call.parts?.length ?? 0) - 1, context) }
    }
  },
  {
    reason: 'dag/put refuses a document that is cut off. Kubo drops it and the later ones without an error.',
    example: () => upload('dag/put', { pin: 'true' }, body('"first"'), body(CUT_DOCUMENT), body('"last"')),
    expect: async (generated, kubo, context) => {
      const { call } = generated
      const at = call.parts?.findIndex(({ content }) => content === CUT_DOCUMENT) ?? -1
      if (at < 0 || kubo.error !== undefined || optionOf(call, 'input-codec') === 'raw') return undefined
      const pins = await pinsOfFirst(generated, at, context)
      if (!context.usesKubo) return refusal('unexpected EOF', pins)
      // Behind the proxy, Kubo drops it too, together with the earlier ones that it has reported.
      return pins.length === 0 ? { ...kubo, pins } : refusal('but not stored it', pins)
    }
  },
  {
    reason: 'dag/stat answers for a DAG without bytes. Kubo divides by zero.',
    example: ({ inlineTree }) => request('dag/stat', [`${inlineTree}/empty`]),
    expect: async ({ call }, kubo, context) => {
      if (call.command !== 'dag/stat' || kubo.error !== 'json: unsupported value: NaN') return undefined
      const cids = await Array.fromAsync(call.args!, (path) => resolve(path, context))
      const DagStats = cids.map((Cid) => ({ Cid, NumBlocks: 1 }))
      return { result: { UniqueBlocks: new Set(cids).size, Ratio: 1, DagStats }, pins: kubo.pins }
    }
  },
  {
    reason: 'pin/rm accepts a pin twice among its arguments. Kubo removes it, and then fails.',
    example: ({ tree, file }) => request('pin/rm', [tree, `/ipfs/${tree}`], {}, pin(tree), pin(file)),
    expect: async (generated, kubo, { askKubo }) => {
      if (generated.call.command !== 'pin/rm' || !kubo.error?.includes('not pinned')) return undefined
      const alone = await outcomesOf(withEachArgument(generated), askKubo)
      if (alone.some(({ error }) => error !== undefined)) return undefined
      return {
        result: [{ Pins: alone.flatMap((outcome) => linesIn(outcome)[0]!.Pins) }],
        pins: alone[0]!.pins.filter((one) => alone.every(({ pins }) => pins.includes(one)))
      }
    }
  },
  {
    reason: 'All arguments are checked before a pin changes. Kubo keeps what it did before the wrong one.',
    example: ({ tree, file }) => request('pin/rm', [tree, file], {}, pin(tree)),
    expect: (generated, kubo) => {
      const { command, args = [], parts } = generated.call
      const isAboutSeveral = ['pin/add', 'pin/rm'].includes(command) && (args.length > 1 || parts !== undefined)
      if (!isAboutSeveral || kubo.error === undefined) return undefined
      // If several arguments are wrong, the error may be about any of them.
      return refusal(
        '',
        pinsBefore(generated)
          .map(({ cid, type, name }) => `${cid} ${type} ${name}`.trim())
          .sort()
      )
    }
  },
  {
    reason: 'pin/update onto a recursive pin succeeds as if the target had not been pinned. So it can be repeated.',
    example: ({ tree, file }) =>
      request('pin/update', [tree, file], {}, pin(tree, { name: 'old' }), pin(file, { name: 'new' })),
    expect: ({ before, call }, kubo, { expectedFor }) =>
      kubo.error === "'to' cid was already recursively pinned"
        ? expectedFor({ before: [...before, { command: 'pin/rm', args: [call.args![1]!] }], call })
        : undefined
  },
  {
    reason: 'pin/add without a name keeps the name of an existing pin. Kubo deletes it.',
    example: ({ file }) => request('pin/add', [file], {}, pin(file, { name: 'kept' })),
    expect: (generated, kubo) => {
      const withName = (line: string): string => {
        const [cid, , name] = line.split(' ')
        const earlier = pinsBefore(generated).findLast((one) => one.cid === cid && one.name !== '')
        return name === undefined && earlier !== undefined ? `${line} ${earlier.name}` : line
      }
      return generated.call.command === 'pin/add' ? { ...kubo, pins: kubo.pins.map(withName) } : undefined
    }
  },
  {
    reason: 'pin/update makes a direct pin recursive. Kubo keeps both.',
    example: ({ tree, file }) => request('pin/update', [tree, file], {}, pin(tree), pin(file, { recursive: 'false' })),
    expect: ({ call }, kubo) => {
      const isAlsoRecursive = (one: string): boolean =>
        one.includes(' direct') && kubo.pins.some((other) => other.startsWith(`${one.split(' ')[0]} recursive`))
      return call.command === 'pin/update'
        ? { ...kubo, pins: kubo.pins.filter((one) => !isAlsoRecursive(one)) }
        : undefined
    }
  },
  {
    reason: 'pin/ls finds a block that a pin contains under the other version of its CID.',
    example: ({ tree, treeOfVersion1 }) => request('pin/ls', [`${treeOfVersion1}/hollow`], {}, pin(tree)),
    expect: async (generated, kubo, context) => {
      const { call } = generated
      const type = optionOf(call, 'type|t') ?? 'all'
      if (call.command !== 'pin/ls' || !kubo.error?.includes('not pinned') || !['all', 'indirect'].includes(type))
        return undefined
      if (call.args!.length > 1) return listedOneByOne(generated, kubo, context)
      const cid = await resolve(call.args![0]!, context)
      const [root] = await pinsAbove(generated, cid, context)
      // A recursive pin is never also an indirect one.
      if (root === undefined || kubo.pins.some((one) => one.startsWith(`${cid} recursive`))) return undefined
      return listing(call, [{ Cid: cidText(call, cid), Type: THROUGH + cidText(call, root) }], kubo.pins)
    }
  },
  {
    reason:
      'pin/ls --names gives each of several arguments its own type and name. Kubo can exchange them, and lose one if another is repeated.',
    example: ({ tree, file }) => request('pin/ls', [file, file, tree], { names: 'true' }, pin(tree, { name: 'tree' })),
    expect: (generated, kubo, context) => {
      const { call } = generated
      const hasNames = isOn(call, 'names') || optionOf(call, 'name|n') !== undefined
      return isListing(call, kubo) && hasNames && (call.args?.length ?? 0) > 1
        ? listedOneByOne(generated, kubo, context)
        : undefined
    }
  },
  {
    reason: 'pin/ls names a CID once, also if the arguments repeat it, and an empty list has Keys.',
    example: ({ tree }) => request('pin/ls', [tree, tree], { stream: 'true' }, pin(tree)),
    expect: ({ call }, kubo) =>
      isListing(call, kubo)
        ? listing(call, [...new Map(listedIn(kubo).map((entry) => [entry.Cid, entry])).values()], kubo.pins)
        : undefined
  },
  {
    reason: 'pin/ls has the names of pins also without --names, because they cost nothing.',
    example: ({ file }) => request('pin/ls', [file], {}, pin(file, { name: 'a name' })),
    expect: (generated, kubo) => {
      const { call } = generated
      if (!isListing(call, kubo) || optionOf(call, 'names') !== undefined) return undefined
      const withName = (entry: Json): Json => {
        const own = pinsBefore(generated).find(
          ({ cid, type }) => cidText(call, cid) === entry.Cid && type === entry.Type
        )
        return own?.name ? { ...entry, Name: own.name } : entry
      }
      return listing(call, listedIn(kubo).map(withName), kubo.pins)
    }
  },
  {
    reason: 'pin/ls may name another of the pins that contain a block.',
    example: ({ file, json, cbor }) => request('pin/ls', [file], {}, pin(cbor), pin(json)),
    expect: async (generated, kubo, context) => {
      const { call } = generated
      if (!isListing(call, kubo)) return undefined
      const entries = await Array.fromAsync(listedIn(kubo), async (entry) => {
        if (!`${entry.Type}`.startsWith(THROUGH)) return entry
        const correct = (await pinsAbove(generated, `${entry.Cid}`, context)).map(
          (root) => THROUGH + cidText(call, root)
        )
        const chosen = listedIn(context.proxy).find(({ Cid }) => Cid === entry.Cid)?.Type
        return { ...entry, Type: correct.find((type) => type === chosen) ?? entry.Type }
      })
      return listing(call, entries, kubo.pins)
    }
  },
  {
    reason: 'files/ls obeys --cid-base also for a folder, and has the order of the blocks. `ipfs` sorts by itself.',
    example: ({ tree }) =>
      inCopies(request('files/ls', [`/ipfs/${tree}`], { long: 'true', 'cid-base': 'base36' }).call),
    expect: ({ call }, kubo, { proxy }) => {
      const [theirs, ours] = [kubo, proxy].map(
        (outcome) => call.command === 'files/ls' && (linesIn(outcome)[0]?.Entries as Json[] | undefined)
      )
      if (!theirs || !ours) return undefined
      const placeOf = ({ Name }: Json): number => ours.findIndex((entry) => entry.Name === Name)
      const Entries = theirs
        .toSorted((a, b) => placeOf(a) - placeOf(b))
        .map((entry) => ({ ...entry, Hash: entry.Hash && cidText(call, `${entry.Hash}`) }))
      return { ...kubo, result: [{ Entries }] }
    }
  },
  {
    reason: 'refs --unique takes both versions of a CID as the same block.',
    example: ({ tree, treeOfVersion1 }) => request('refs', [tree, treeOfVersion1], { unique: 'true' }),
    expect: ({ call }, kubo) => {
      if (call.command !== 'refs' || !isOn(call, 'unique|u') || kubo.result === undefined) return undefined
      const seen = new Set<string>()
      const isNew = ({ Ref }: Json): boolean => {
        const last = `${Ref}`.split(' ').at(-1)!
        const key = last.startsWith('Qm') ? String(parseCid(last).toV1()) : last
        return key === '' || seen.size < seen.add(key).size
      }
      return { ...kubo, result: linesIn(kubo).filter(isNew) }
    }
  },
  {
    reason: 'files/ls gives an empty list for an empty folder. Kubo has no value there.',
    example: ({ tree }) => inCopies(request('files/ls', [`/ipfs/${tree}/hollow`]).call),
    expect: ({ call }, kubo) =>
      call.command === 'files/ls' && linesIn(kubo)[0]?.Entries === null
        ? { ...kubo, result: [{ Entries: [] }] }
        : undefined
  },
  {
    reason: 'files/stat --with-local gives a local size of 0 for an empty block. Kubo has no value there.',
    example: ({ inlineTree }) => request('files/stat', [`/ipfs/${inlineTree}/empty`], { 'with-local': 'true' }),
    expect: ({ call }, kubo) => {
      const line = call.command === 'files/stat' ? linesIn(kubo)[0] : undefined
      return line?.WithLocality ? { ...kubo, result: [{ SizeLocal: 0, ...line }] } : undefined
    }
  },
  {
    reason: 'block/* and dag/stat obey --cid-base, as in Kubo 0.42. The Kubo of this test is older.',
    example: ({ tree }) => request('block/stat', [tree], { 'cid-base': 'base36' }),
    expect: ({ call }, kubo, { usesKubo }) => {
      if (usesKubo || kubo.result === undefined || !/^(?:block\/(?:put|stat|rm)|dag\/stat)$/.test(call.command))
        return undefined
      const result = JSON.parse(JSON.stringify(kubo.result), (key, value) =>
        ['Key', 'Hash', 'Cid'].includes(key) ? cidText(call, value) : value
      )
      return { ...kubo, result: call.command === 'block/rm' ? sorted(result) : result }
    }
  }
]
