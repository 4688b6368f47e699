/** Makes a case for a command from a seed: the pins and blocks that exist before it, its arguments, and its options as real clients spell them. */

import type { Random } from '../../nemesis/random.ts'
import { COPIES, type Content, FOLDER } from './content.ts'
import type { Call, Part } from './rpc.ts'

export interface Case {
  /** These must succeed. No pin exists before them. */
  readonly before: readonly Call[]
  readonly call: Call
  /** If Kubo needs another request for the same result. */
  readonly callOfKubo?: Call
}

/** The values of each option. `FLAG` stands for the spellings of a boolean. Other names of the option follow after `|`. */
type Choices = Readonly<Record<string, readonly (string | number)[]>>

/** Go and JavaScript send the first two, Python the next two, and people with curl the others. */
const FLAG = ['true', 'false', 'True', 'False', 'true', 'false', '1', '0', '']
export const WRONG_VALUES = ['nonsense', '-1', '1.5']
const WRONG_PATHS = ['nonsense', '/ipfs/', '/ipfs/Qm', '/other/x', 'bafy']
/** No node has this block. */
const ABSENT = 'bafkreiaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaa'
export const CUT_DOCUMENT = '{"cut": '
const HASHES = ['sha2-256', 'sha2-512', 'sha3-256', 'blake2b-256', 'blake3']

const GLOBAL: Choices = {
  'cid-base': ['base32', 'base36', 'base58btc', 'base16'],
  'upgrade-cidv0-in-output': FLAG,
  'encoding|enc': ['json'],
  'stream-channels': ['true'],
  timeout: ['1m', '60000ms'],
  offline: FLAG,
  'unknown-to-kubo': ['x']
}

class Draw {
  readonly random: Random
  readonly content: Content
  readonly before: Call[] = []

  constructor(random: Random, content: Content) {
    this.random = random
    this.content = content
  }

  chance = (share: number): boolean => this.random.next() < share
  pick = <T>(items: readonly T[]): T => this.random.pick(items)
  some = <T>(make: () => T): T[] => Array.from({ length: this.pick([1, 1, 1, 2, 3]) }, make)

  /** Text that no other case has. */
  text(length = this.pick([0, 5, 31, 33, 700, 3000])): string {
    return Array.from({ length }, () => this.random.below(36).toString(36)).join('')
  }

  /** Mostly one of `fitting`. */
  path(fitting: readonly string[], prefixes = ['', '/ipfs/']): string {
    if (this.chance(0.04)) return this.pick(WRONG_PATHS)
    const path = this.pick(this.chance(0.8) ? fitting : this.content.paths)
    return this.pick(prefixes) + path + (this.chance(0.1) ? this.pick(['/', '/missing']) : '')
  }

  /** Pins some roots. @returns these and one more */
  pins(): string[] {
    const [other, ...pinned] = this.random.shuffled(this.content.roots).slice(0, 2 + this.random.below(2))
    for (const root of pinned) {
      const options = { recursive: String(this.chance(0.7)), ...(this.chance(0.5) && { name: `pin ${this.text(2)}` }) }
      this.before.push({ command: 'pin/add', args: [root], options })
    }
    return [...pinned, ...pinned, other!]
  }

  options(choices: Choices, share: number): Record<string, string> {
    const chosen = Object.entries(choices).filter(() => this.chance(share))
    return Object.fromEntries(
      chosen.map(([names, values]) => [
        this.pick(names.split('|')),
        String(this.pick(choices !== GLOBAL && this.chance(0.03) ? WRONG_VALUES : values))
      ])
    )
  }

  /** Files, or a folder. The Go client gives its root no name. */
  upload(): Part[] {
    const stats = ['mode=0600', 'mtime=1600000000', 'mode=0755&mtime=1600000000&mtime-nsecs=5']
    const file = (path: string): Part => ({
      path,
      content: this.text(),
      ...(this.chance(0.15) && { stat: this.pick(stats) })
    })
    if (this.chance(0.2)) return [file('')]
    if (this.chance(0.4)) return ['a.txt', 'b c', 'ü%'].slice(0, this.pick([1, 1, 2, 3])).map(file)
    const root = this.pick(['', 'site'])
    const inRoot = (name: string): string => (root === '' ? name : `${root}/${name}`)
    const entries: Part[][] = [
      [file(inRoot('.hidden'))],
      [file(inRoot('a.txt'))],
      [{ path: inRoot('hollow'), type: FOLDER }],
      [{ path: inRoot('link'), type: 'application/symlink', content: 'a.txt' }],
      [{ path: inRoot('sub'), type: FOLDER }, file(inRoot('sub/b+c')), file(inRoot('sub/d'))]
    ]
    return [{ path: root, type: FOLDER }, ...entries.filter(() => this.chance(0.6)).flat()]
  }

  /** As DAG-JSON. */
  value(): string {
    const link = { '/': this.pick(this.content.roots) }
    const values = [
      { b: this.text(5), aa: [link, 1, -2.5, null, true] },
      { Data: { '/': { bytes: 'CAE' } }, Links: [{ Hash: link, Name: this.text(5), Tsize: 1 }] },
      { '/': { bytes: Buffer.from(this.text(6)).toString('base64') } },
      this.text(5)
    ]
    return this.chance(0.05) ? CUT_DOCUMENT : JSON.stringify(this.pick(values))
  }
}

type Input = Pick<Call, 'args' | 'parts'>
const one = (kind: 'paths' | 'files' | 'folders' | 'values' | 'roots', prefixes?: string[]) => (draw: Draw) => ({
  args: [draw.chance(0.05) ? `/ipfs/${ABSENT}` : draw.path(draw.content[kind], prefixes)]
})
const many = (kind: 'paths' | 'files' | 'folders' | 'roots') => (draw: Draw) => ({
  args: draw.some(() => draw.path(draw.content[kind]))
})
const pinned = (draw: Draw): Input => {
  const roots = draw.pins()
  const args = draw.some(() => draw.path(roots))
  // `ipfs` sends its standard input as a file.
  return draw.chance(0.15) ? { parts: [{ path: '', content: `${args.join('\n')}\n` }] } : { args }
}
const copied = (draw: Draw): Input => ({
  args: [
    `/ipfs/${draw.pick(draw.pick([draw.content.files, draw.content.folders]))}${draw.chance(0.1) ? '/missing' : ''}`
  ]
})
const bodies = (draw: Draw, make: () => string | Uint8Array): Input => ({
  parts: draw.some(() => ({ path: '', content: make() }))
})

interface Generator {
  readonly input: (draw: Draw) => Input
  readonly options?: Choices
  /** How many more cases than others it gets. @default 1 */
  readonly weight?: number
}

export const COMMANDS: Readonly<Record<string, Generator>> = {
  add: {
    weight: 4,
    input: (draw) => ({ parts: draw.upload() }),
    options: {
      'chunker|s': ['size-262144', 'size-100', 'size-32', 'rabin-64-128-256'],
      'cid-version': [0, 1],
      hash: HASHES,
      'raw-leaves': FLAG,
      'trickle|t': FLAG,
      'wrap-with-directory|w': FLAG,
      'only-hash|n': FLAG,
      pin: FLAG,
      'pin-name': ['a name'],
      inline: FLAG,
      'inline-limit': [0, 32, 100],
      'max-file-links': [2, 5],
      'max-directory-links': [1, 3],
      'max-hamt-fanout': [8, 256],
      'empty-dirs': FLAG,
      mode: [0o644],
      mtime: [1_500_000_000],
      'preserve-mode': FLAG,
      'preserve-mtime': FLAG,
      'progress|p': FLAG,
      'quieter|Q': FLAG,
      silent: FLAG,
      nocopy: ['false']
    }
  },
  'block/put': {
    weight: 2,
    input: (draw) => bodies(draw, () => (draw.chance(0.5) ? draw.text() : `\x64${draw.text(4)}`)),
    options: {
      'cid-codec': ['raw', 'dag-cbor'],
      'format|f': ['raw', 'cbor', 'dag-cbor', 'v0', 'protobuf'],
      mhtype: HASHES,
      mhlen: [-1, 32, 20],
      pin: FLAG
    }
  },
  'block/get': { input: one('paths') },
  'block/stat': { input: one('paths') },
  'block/rm': {
    input: (draw) => {
      // The raw block `removable`, which no root links to.
      const block = 'bafkreibqdefmksvedyt2evilllnf5ylkc3wfhut7zhlmayody36v3gg7pa'
      draw.before.push({ command: 'block/put', parts: [{ path: '', content: 'removable' }] })
      const root = draw.pins()[0]!
      return { args: [...new Set(draw.some(() => draw.pick([block, block, root, ABSENT, 'nonsense'])))] }
    },
    options: { 'force|f': FLAG, 'quiet|q': FLAG }
  },
  'dag/put': {
    weight: 2,
    input: (draw) => bodies(draw, () => draw.value()),
    options: {
      'store-codec': ['dag-cbor', 'dag-json', 'dag-pb', 'raw', 'json', 'cbor'],
      'input-codec': ['dag-json', 'json', 'raw'],
      hash: HASHES,
      pin: FLAG
    }
  },
  'dag/get': { weight: 2, input: one('values'), options: { 'output-codec': ['dag-json', 'dag-cbor', 'raw'] } },
  'dag/resolve': { input: one('values', ['', '/ipfs/', '/ipld/']) },
  'dag/stat': { input: many('roots'), options: { 'progress|p': FLAG } },
  'dag/export': { input: one('roots'), options: { 'progress|p': ['false'] } },
  'dag/import': {
    input: (draw) => bodies(draw, () => (draw.chance(0.05) ? 'no CAR' : draw.pick(draw.content.cars))),
    options: { 'pin-roots': FLAG, stats: FLAG, silent: FLAG }
  },
  'pin/add': { weight: 2, input: pinned, options: { 'recursive|r': FLAG, 'name|n': ['new', ''], progress: FLAG } },
  'pin/rm': { weight: 2, input: pinned, options: { 'recursive|r': FLAG } },
  'pin/update': {
    input: (draw) => {
      const roots = draw.pins()
      return { args: [draw.path(roots), draw.path(draw.content.roots)] }
    },
    options: { unpin: FLAG }
  },
  'pin/ls': {
    weight: 2,
    input: (draw) => {
      const input = pinned(draw)
      return draw.chance(0.5) ? { args: input.args ?? [] } : {}
    },
    options: {
      'type|t': ['all', 'recursive', 'direct', 'indirect'],
      'stream|s': FLAG,
      'quiet|q': FLAG,
      names: FLAG,
      'name|n': ['pin', 'none']
    }
  },
  'pin/verify': { input: (draw) => ({ args: draw.pins().slice(0, 0) }), options: { verbose: FLAG, 'quiet|q': FLAG } },
  cat: { weight: 2, input: many('files'), options: { 'offset|o': [0, 3, 70, 9999], 'length|l': [0, 2, 100, 9999] } },
  get: { input: one('paths'), options: { 'archive|a': FLAG, 'compress|C': FLAG, 'compression-level|l': [1, 9] } },
  ls: {
    weight: 2,
    input: many('folders'),
    options: { 'resolve-type': FLAG, size: FLAG, 'stream|s': FLAG, 'headers|v': FLAG, 'long|l': FLAG }
  },
  refs: {
    weight: 2,
    input: many('roots'),
    options: {
      'recursive|r': FLAG,
      'unique|u': FLAG,
      'edges|e': FLAG,
      'max-depth': [-1, 0, 1, 2],
      format: ['<dst>', '<src> <linkname> <dst>']
    }
  },
  resolve: { input: one('paths', ['', '/ipfs/', '/ipld/']), options: { 'recursive|r': FLAG } },
  'files/stat': { input: one('paths', ['/ipfs/']), options: { hash: FLAG, size: FLAG, 'with-local': FLAG } },
  'files/ls': { input: copied, options: { 'long|l': FLAG, U: FLAG } },
  'files/read': { input: copied, options: { 'offset|o': [0, 3, 9999], 'count|n': [0, 2, 9999] } }
}

export function generate(command: string, random: Random, content: Content): Case {
  const draw = new Draw(random, content)
  const { input, options: choices = {} } = COMMANDS[command]!
  const given: Input = draw.chance(0.02) ? {} : input(draw)
  const share = Math.min(0.5, 3 / Object.keys(choices).length)
  const options = { ...draw.options(choices, share), ...draw.options(GLOBAL, 0.12) }
  // Both would search for the block until the time is up.
  if (given.args?.includes(`/ipfs/${ABSENT}`)) options.offline = 'true'
  // Go can send an empty type.
  const call = { command, ...given, options, ...(draw.chance(0.1) && { contentType: '' }) }
  return input === copied ? inCopies(call) : { before: draw.before, call }
}

/** The case for a command that Kubo can only run on the copies in its mutable folder. */
export function inCopies(call: Call): Case {
  // Without a path, `files/ls` lists the proxy's tree, which is empty.
  const args =
    call.args?.map((path) => path.replace('/ipfs/', COPIES)) ?? (call.command === 'files/ls' ? [`${COPIES}empty`] : [])
  return { before: [], call, callOfKubo: { ...call, args } }
}
