/** Generates the steps of `files.scaled.e2e.ts` from a seed. Most steps use paths that exist, and some have wrong input. */

import type { Random } from '../../nemesis/random.ts'
import { type Content, FOLDER } from './content.ts'
import type { Call, Part } from './rpc.ts'

/** The paths that exist in the folder of a series. The first of `folders` is that folder itself. */
export interface Existing {
  readonly files: readonly string[]
  readonly folders: readonly string[]
}

const NAMES = [
  'a',
  'b',
  'c',
  'a',
  'b',
  'd.txt',
  'é +%41?#&',
  ' ',
  '\\"\n',
  '-r',
  '…😀',
  'ipfs',
  '00',
  '__proto__',
  '..a'
]
const WRONG_PATHS = ['', 'relative', './a']
const SIZES = [0, 1, 5, 5, 300, 300, 262_144, 262_145, 600_000]
const ON = ['true', 'True', '1', '']

/** With 250 bytes in each name and a CIDv0, a folder is sharded if it has more than this many entries. */
export const MOST_UNSHARDED = 923
export const longName = (index: number): string => String(index).padEnd(250, '_')

export function stepIn(random: Random, { files, folders }: Existing, content: Content): Call {
  const chance = (share: number): boolean => random.next() < share
  const on = (share: number, name: string) => (chance(share) ? { [name]: random.pick(ON) } : {})
  const some = (share: number, name: string, values: readonly (string | number)[]) =>
    chance(share) ? { [name]: String(random.pick(values)) } : {}
  const fresh = (): string =>
    `${random.pick(folders)}/${random.pick(NAMES)}${chance(0.2) ? `/${random.pick(NAMES)}` : ''}`
  const spelled = (path: string): string =>
    chance(0.85) ? path : random.pick([`${path}/`, `/${path}`, `${path}/.`, `${path}/x/..`, `/..${path}`])
  const entries = [...files, ...folders.slice(1)]
  /** Mostly one of `fitting`, or a new path if there is none. */
  function path(fitting: readonly string[]): string {
    if (chance(0.02)) return random.pick(WRONG_PATHS)
    if (chance(0.03) && files.length > 0) return `${random.pick(files)}/below`
    const among = chance(0.85) ? fitting : chance(0.5) ? entries : []
    return spelled(among.length === 0 ? fresh() : random.pick(among))
  }
  const destination = (): string => (chance(0.2) ? `${random.pick(folders)}/` : path(chance(0.25) ? entries : []))
  const bytes = (): Buffer => Buffer.alloc(random.pick(SIZES), `${random.next()} `)
  const cids = () => ({
    ...some(0.3, 'cid-version', [0, 1, 1, 1, 1, 1, 2]),
    ...some(0.1, 'hash', ['sha2-256', 'sha2-512', 'BLAKE2B-256', 'blake3', 'nonsense'])
  })
  const step = (name: string, args: string[], options = {}, parts?: Part[]): Call => ({
    command: `files/${name}`,
    args,
    options: { ...options, ...some(0.05, 'flush', ['true', 'false']) },
    ...(parts && { parts })
  })
  const write = (target: string, options: object): Call =>
    step(
      'write',
      [target],
      {
        ...options,
        ...cids(),
        ...some(0.3, 'raw-leaves', ['true', 'false']),
        ...some(0.1, 'count', [0, 3, 262_144, -1])
      },
      [{ path: '', content: bytes() }]
    )
  // The folders of `inlineTree` are small but sharded, and Kubo changes their CIDs when it reads their entries.
  const whole = [...content.roots, ...content.folders].filter((one) => !one.startsWith(content.named.inlineTree))
  const sources = random.pick([whole, whole, content.files])
  const uploads: Part[][] = [
    [{ path: random.pick(['a', 'é +%41']), content: bytes() }],
    [
      { path: 'site', type: FOLDER },
      { path: 'site/a', content: 'in a folder' }
    ],
    [
      { path: 'one', content: '1' },
      { path: 'two', content: '2' }
    ],
    [{ path: '', content: 'without a name' }]
  ]
  const steps: [weight: number, () => Call][] = [
    [4, () => step('mkdir', [path([])], { ...on(0.5, 'parents'), ...cids() })],
    [5, () => write(path([]), { ...on(0.9, 'create'), ...on(0.5, 'p'), ...on(0.5, 'truncate') })],
    [2, () => write(path(files), { truncate: 'true' })],
    [
      3,
      () =>
        write(path(files), {
          ...some(0.8, 'offset', [1, 5, 300, 262_144, 700_000, -1]),
          ...on(0.1, 't'),
          ...on(0.2, 'e')
        })
    ],
    [3, () => step('cp', [path(entries), destination()], { ...on(0.3, 'parents'), ...on(0.3, 'force') })],
    [3, () => step('cp', [`/ipfs/${random.pick(sources)}`, destination()], { ...on(0.3, 'p'), ...on(0.3, 'force') })],
    [4, () => step('mv', [path(entries), destination()])],
    [
      3,
      () =>
        step(
          'rm',
          Array.from({ length: random.pick([1, 1, 2]) }, () => path(entries)),
          { ...on(0.5, 'r'), ...on(0.2, 'force') }
        )
    ],
    [2, () => step('chmod', [random.pick(['644', '0755', '0', '4711', '20000600', '888', 'u+x']), path(entries)])],
    [
      2,
      () =>
        step('touch', [path(entries)], {
          ...some(0.9, 'mtime', [1, 1_700_000_000, -5]),
          ...some(0.4, 'mtime-nsecs', [0, 7, 1_000_000_001, -1])
        })
    ],
    [
      2,
      () => ({
        command: 'add',
        parts: random.pick(uploads),
        options: {
          'to-files': destination() || 'relative',
          ...on(0.3, 'raw-leaves'),
          ...some(0.5, 'pin', ['false']),
          ...on(0.05, 'w'),
          ...on(0.05, 'only-hash')
        }
      })
    ],
    [
      2,
      () =>
        step('read', [path(files)], {
          ...some(0.4, 'offset', [0, 3, 262_143, -1]),
          ...some(0.4, 'count', [0, 2, 300_000, -1])
        })
    ],
    [2, () => step('ls', [path(folders)], on(0.7, 'long'))],
    [2, () => step('stat', [path(entries)], some(0.2, 'cid-base', ['base32', 'base36']))],
    [1, () => step('flush', chance(0.3) ? [] : [path(entries)])]
  ]
  return random.pick(steps.flatMap(([weight, make]) => Array.from({ length: weight }, () => make)))()
}

/** A step in a folder of long names, which keeps the number of its entries close to where it becomes sharded. */
export function stepInLarge(random: Random, folder: string, names: readonly string[]): Call {
  const [old, fresh] = [random.pick(names), longName(1000 + random.below(1e6))].map((name) => `${folder}/${name}`)
  const parts = [{ path: '', content: `${random.next()}` }]
  const growing: Call[] = [
    { command: 'files/mkdir', args: [fresh!] },
    { command: 'files/cp', args: [old!, fresh!] },
    { command: 'files/write', args: [fresh!], options: { create: 'true' }, parts }
  ]
  const shrinking: Call[] = [{ command: 'files/rm', args: [old!], options: { recursive: 'true' } }]
  const others: Call[] = [
    { command: 'files/mv', args: [old!, fresh!] },
    { command: 'files/write', args: [old!], options: { truncate: 'true' }, parts },
    { command: 'files/stat', args: [old!] },
    { command: 'files/chmod', args: ['750', folder] },
    { command: 'files/ls', args: [folder] }
  ]
  const [back, away] = names.length > MOST_UNSHARDED ? [shrinking, growing] : [growing, shrinking]
  return random.pick(random.pick([back, back, back, away, others, others]))
}
