/**
 * The query parameters of `/add`: the pin options, and the options that control how content is chunked, hashed and laid
 * out. Unknown parameters are ignored, because IPFS Cluster's clients send some that no peer uses.
 */

import { BadRequestError } from './errors.ts'
import { extended } from './extended-parameters.ts'
import type { PinOptions } from './pin-codec.ts'
import { defaultPinOptions, readPinOptions, writePinOptions } from './pin-options.ts'
import { booleanParameter, integerParameter, type QueryCodec, textParameter } from './query.ts'

/** The options of `/add`, including those of the pin. */
export interface AddOptions extends PinOptions {
  readonly layout: 'balanced' | 'trickle'
  /** How files are split into blocks: `size-<bytes>` or `rabin-<min>-<avg>-<max>`. */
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
  /**
   * A preset of import options from IPIP-499. It sets the defaults of other options, and determines the structure of
   * large files and directories.
   *
   * @default 'unixfs-v0-2015'
   */
  readonly profile?: 'unixfs-v0-2015' | 'unixfs-v1-2025' | undefined
  /**
   * If `name` is empty, names the pin after the uploaded file or folder. A pin that already has a name keeps it. IPFS
   * Cluster leaves the name empty.
   */
  readonly autoName?: boolean | undefined
  /** Lets the upload succeed even if it has fewer copies than its minimum. The root then has a `shortfall`. */
  readonly allowFewerCopies?: boolean | undefined
  /** Only computes the CIDs. Nothing is stored or pinned. */
  readonly onlyHash?: boolean | undefined
  /** Embeds each block of at most `inlineLimitBytes` directly in its CID. */
  readonly inline?: boolean | undefined
  /**
   * Maximum size of a block that `inline` embeds. It may be at most 128.
   *
   * @default 32
   */
  readonly inlineLimitBytes?: number | undefined
  /**
   * Maximum number of links in one node of a file's DAG.
   *
   * @default 174, or 1,024 with the profile `unixfs-v1-2025`
   */
  readonly maxFileLinks?: number | undefined
  /**
   * A directory with more entries than this is sharded.
   *
   * @default no limit
   */
  readonly maxDirectoryLinks?: number | undefined
  /**
   * Maximum number of links in one shard of a directory. It must be a power of 2 from 8 to 1,024.
   *
   * @default 256
   */
  readonly maxHamtFanout?: number | undefined
  /**
   * Whether to include empty directories.
   *
   * @default true
   */
  readonly emptyDirs?: boolean | undefined
  /**
   * Stores the `mode` of each uploaded entry. Like the other options for modes and times, it requires `rawLeaves` to be
   * off.
   */
  readonly preserveMode?: boolean | undefined
  /** Stores the `mtime` of each uploaded entry. */
  readonly preserveMtime?: boolean | undefined
  /** Permissions to store with every file and directory, at most `0o777`. */
  readonly fileMode?: number | undefined
  /**
   * A modification time to store with every entry, in seconds since the Unix epoch. The value 0 is treated as not set.
   */
  readonly mtime?: number | undefined
  readonly mtimeNsecs?: number | undefined
}

/** The options that apply when a request has no parameters. */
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

/**
 * Returns the default options of an import profile.
 *
 * @see https://specs.ipfs.tech/ipips/ipip-0499/
 */
export const addDefaultsOf = (profile: AddOptions['profile']): AddOptions =>
  profile === 'unixfs-v1-2025'
    ? { ...defaultAddOptions, profile, chunker: 'size-1048576', cidVersion: 1, rawLeaves: true }
    : defaultAddOptions

/**
 * The boolean parameters and the options that they set. `raw-leaves` is not among them, because its default depends on
 * another parameter.
 */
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

/**
 * A suffix that is appended to `format` when a request uses one of the `extended` parameters. IPFS Cluster
 * validates the format, so it rejects the request instead of silently ignoring those parameters.
 */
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

/**
 * Returns the default of `rawLeaves` for the given options. As in Kubo, raw leaves are off when modes or times are
 * stored, because a raw block has no room for them.
 */
export const usesRawLeaves = (options: Partial<AddOptions>): boolean =>
  (addDefaultsOf(options.profile).rawLeaves || options.cidVersion === 1) &&
  !(options.preserveMode || options.preserveMtime || options.fileMode || options.mtime)

/**
 * Reads a parameter that must be one of `choices`. Returns `fallback` if it is absent.
 *
 * @throws {BadRequestError} for any other value
 */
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
 * Parses the query of `/add`. Whether the chunker and the hash function exist is checked later, by the importer.
 *
 * @param nowMs - the current time, to which `expire-in` is added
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
    ...(booleanParameter(query, 'auto-name', false) && { autoName: true }),
    ...(booleanParameter(query, 'allow-fewer-copies', false) && { allowFewerCopies: true }),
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
 * Writes the parameters that {@link readAddOptions} reads. Options with their default value are omitted, except
 * `raw-leaves` and `stream-channels`.
 */
export function writeAddOptions(options: AddOptions): URLSearchParams {
  const query = writePinOptions(options)
  query.delete('pin-update')
  query.delete('mode')
  const defaults = addDefaultsOf(options.profile)
  if (options.autoName === true) query.set('auto-name', 'true')
  if (options.allowFewerCopies === true) query.set('allow-fewer-copies', 'true')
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
