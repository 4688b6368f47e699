/**
 * The query parameters of `/add`: the options of a pin, and how the content is chunked, hashed and arranged. Unknown parameters are ignored, because
 * clients of IPFS Cluster send some that no peer uses.
 */

import { BadRequestError } from './errors.ts'
import type { PinOptions } from './pin-codec.ts'
import { defaultPinOptions, readPinOptions, writePinOptions } from './pin-options.ts'
import { booleanParameter, integerParameter, type QueryCodec, textParameter } from './query.ts'

/** The options of `/add`, including those of the pin. */
export interface AddOptions extends PinOptions {
  readonly layout: 'balanced' | 'trickle'
  /** `size-<bytes>` or `rabin-<min>-<avg>-<max>`. */
  readonly chunker: string
  /** The name of a multihash function. */
  readonly hash: string
  readonly format: 'unixfs' | 'car'
  readonly local: boolean
  readonly recursive: boolean
  readonly hidden: boolean
  readonly wrapWithDirectory: boolean
  readonly shard: boolean
  readonly progress: boolean
  readonly cidVersion: 0 | 1
  readonly rawLeaves: boolean
  readonly streamChannels: boolean
  readonly nocopy: boolean
  readonly noPin: boolean
  /** A set of options of IPIP-499. It gives other options their defaults, and decides the shape of large files and directories. @default 'unixfs-v0-2015' */
  readonly profile?: 'unixfs-v0-2015' | 'unixfs-v1-2025' | undefined
  /** Only computes the CIDs. Nothing is stored or pinned. */
  readonly onlyHash?: boolean | undefined
  /** Puts blocks of at most `inlineLimitBytes` into their CIDs. */
  readonly inline?: boolean | undefined
  /** At most 128. @default 32 */
  readonly inlineLimitBytes?: number | undefined
  /** The links of a node in a file. @default 174, or 1,024 with the profile `unixfs-v1-2025` */
  readonly maxFileLinks?: number | undefined
  /** A directory with more entries is sharded. @default no limit */
  readonly maxDirectoryLinks?: number | undefined
  /** The links of a shard of a directory: a power of 2 from 8 to 1,024. @default 256 */
  readonly maxHamtFanout?: number | undefined
  /** False leaves out empty directories. @default true */
  readonly emptyDirs?: boolean | undefined
  /** Stores the `mode` of each source. Like the other options for modes and times, it needs `rawLeaves` to be off. */
  readonly preserveMode?: boolean | undefined
  /** Stores the `mtime` of each source. */
  readonly preserveMtime?: boolean | undefined
  /** Stores these permissions, at most `0o777`, with all files and directories. */
  readonly fileMode?: number | undefined
  /** Stores this time, in seconds since 1970, with all entries. 0 counts as absent. */
  readonly mtime?: number | undefined
  readonly mtimeNsecs?: number | undefined
}

/** The options of a request without parameters. */
export const defaultAddOptions: AddOptions = {
  ...defaultPinOptions,
  layout: 'balanced',
  chunker: 'size-262144',
  hash: 'sha2-256',
  format: 'unixfs',
  local: false,
  recursive: false,
  hidden: false,
  wrapWithDirectory: false,
  shard: false,
  progress: false,
  cidVersion: 0,
  rawLeaves: false,
  streamChannels: true,
  nocopy: false,
  noPin: false
}

/** The defaults of the options under a profile. @see https://specs.ipfs.tech/ipips/ipip-0499/ */
export const addDefaultsOf = (profile: AddOptions['profile']): AddOptions =>
  profile === 'unixfs-v1-2025'
    ? { ...defaultAddOptions, profile, chunker: 'size-1048576', cidVersion: 1, rawLeaves: true }
    : defaultAddOptions

/** The boolean parameters and the options that they set. `raw-leaves` is not among them, because its default depends on another parameter. */
const booleans = {
  local: 'local',
  recursive: 'recursive',
  hidden: 'hidden',
  'wrap-with-directory': 'wrapWithDirectory',
  shard: 'shard',
  progress: 'progress',
  'stream-channels': 'streamChannels',
  nocopy: 'nocopy',
  'no-pin': 'noPin'
} as const

/** The parameters that peers up to 0.9 ignore, with their options and defaults. An option with its default is absent. */
const extended = [
  ['only-hash', 'onlyHash', false],
  ['inline', 'inline', false],
  ['inline-limit', 'inlineLimitBytes', 32],
  ['max-file-links', 'maxFileLinks', 0],
  ['max-directory-links', 'maxDirectoryLinks', 0],
  ['max-hamt-fanout', 'maxHamtFanout', 0],
  ['empty-dirs', 'emptyDirs', true],
  ['preserve-mode', 'preserveMode', false],
  ['preserve-mtime', 'preserveMtime', false],
  ['file-mode', 'fileMode', 0],
  ['mtime', 'mtime', 0],
  ['mtime-nsecs', 'mtimeNsecs', 0]
] as const

/** Follows the format in a request with such parameters. Those peers and IPFS Cluster then refuse it, because they check the format. */
const EXTENDED_FORMAT = '-extended'

function readExtended(query: URLSearchParams): Partial<AddOptions> {
  const options: Record<string, boolean | number> = {}
  for (const [name, option, absent] of extended) {
    const read = name === 'file-mode' ? octalParameter : integerParameter
    const value = typeof absent === 'boolean' ? booleanParameter(query, name, absent) : read(query, name, absent)
    if (value !== absent) options[option] = value
  }
  return options
}

function octalParameter(query: URLSearchParams, name: string, fallback: number): number {
  const text = textParameter(query, name)
  if (/^0?[0-7]{0,3}$/.test(text)) return text === '' ? fallback : Number.parseInt(text, 8)
  throw new BadRequestError(
    `parameter ${name} invalid: ${JSON.stringify(text.slice(0, 80))} is not an octal number up to 777`
  )
}

/** The default of `rawLeaves`. As in Kubo, it is off with modes or times, because a raw block has no room for them. */
export const usesRawLeaves = (options: Partial<AddOptions>): boolean =>
  (addDefaultsOf(options.profile).rawLeaves || options.cidVersion === 1) &&
  !(options.preserveMode || options.preserveMtime || options.fileMode || options.mtime)

/** @throws {BadRequestError} `parameter <name> …` when the value is not one of `choices` */
function choice<T extends string>(query: URLSearchParams, name: string, choices: readonly T[], fallback: T): T {
  const text = textParameter(query, name)
  if (text === '') return fallback
  const chosen = choices.find((known) => known === text)
  if (chosen !== undefined) return chosen
  throw new BadRequestError(
    `${name} parameter is invalid: ${JSON.stringify(text.slice(0, 80))} is none of ${choices.join(', ')}`
  )
}

/**
 * Reads the options. The importer checks later whether the chunker and the hash exist.
 *
 * @param nowMs - the time from which `expire-in` is counted. @default Date.now()
 * @throws {BadRequestError} for the first invalid parameter
 */
export function readAddOptions(query: URLSearchParams, nowMs = Date.now()): AddOptions {
  const defaults = addDefaultsOf(choice(query, 'profile', ['unixfs-v0-2015', 'unixfs-v1-2025'], 'unixfs-v0-2015'))
  const cidVersion = integerParameter(query, 'cid-version', defaults.cidVersion)
  if (cidVersion !== 0 && cidVersion !== 1) {
    throw new BadRequestError(`parameter cid-version invalid: ${cidVersion} is neither 0 nor 1`)
  }
  const flags = { ...defaults } as Record<(typeof booleans)[keyof typeof booleans], boolean>
  for (const [name, option] of Object.entries(booleans)) {
    flags[option] = booleanParameter(query, name, defaultAddOptions[option])
  }
  const more = readExtended(query)
  const isExtended = textParameter(query, 'format').endsWith(EXTENDED_FORMAT)
  const formats = isExtended ? [`unixfs${EXTENDED_FORMAT}`, `car${EXTENDED_FORMAT}`] : ['unixfs', 'car']
  return {
    ...(flags as AddOptions),
    ...more,
    ...readPinOptions(query, nowMs),
    // Added content is always pinned recursively.
    mode: 'recursive',
    pinUpdate: undefined,
    layout: choice(query, 'layout', ['balanced', 'trickle'], 'balanced'),
    chunker: textParameter(query, 'chunker') || defaults.chunker,
    hash: (textParameter(query, 'hash') || defaultAddOptions.hash).toLowerCase(),
    format: choice(query, 'format', formats, 'unixfs').startsWith('car') ? 'car' : 'unixfs',
    cidVersion,
    rawLeaves: booleanParameter(query, 'raw-leaves', usesRawLeaves({ ...defaults, ...more, cidVersion }))
  }
}

/**
 * Writes the parameters that {@link readAddOptions} reads. Options with their default value are omitted, except `raw-leaves` and `stream-channels`.
 */
export function writeAddOptions(options: AddOptions): URLSearchParams {
  const query = writePinOptions(options)
  query.delete('pin-update')
  query.delete('mode')
  const defaults = addDefaultsOf(options.profile)
  if (options.profile !== undefined) query.set('profile', options.profile)
  for (const option of ['layout', 'chunker', 'hash', 'format'] as const) {
    if (options[option] !== defaults[option]) query.set(option, options[option])
  }
  for (const [name, option] of Object.entries(booleans)) {
    if (option === 'streamChannels' || options[option] !== defaultAddOptions[option])
      query.set(name, String(options[option]))
  }
  if (options.cidVersion !== defaults.cidVersion) query.set('cid-version', String(options.cidVersion))
  query.set('raw-leaves', String(options.rawLeaves))
  for (const [name, option, absent] of extended) {
    const value = options[option] ?? absent
    if (value === absent) continue
    query.set(name, name === 'file-mode' ? Number(value).toString(8) : String(value))
    query.set('format', options.format + EXTENDED_FORMAT)
  }
  return query
}

export const addOptionsQuery: QueryCodec<AddOptions> = {
  read: readAddOptions,
  write: writeAddOptions
}
