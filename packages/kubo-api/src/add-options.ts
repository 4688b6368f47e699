/**
 * Declares the options of Kubo's `add` command, and converts them into the options of a cluster upload. Used by
 * `add-command.ts`.
 */

import { type AddOptions, BadRequestError, readAddOptions, usesRawLeaves } from '@quorate/client/api'
import { readOnClusterTime } from '@quorate/http'
import {
  FAST_PROVIDE,
  flag,
  integer,
  namesOf,
  noEffect,
  type Option,
  quoted,
  refused,
  text,
  type Values
} from './options.ts'

/**
 * Parses `--mode`, the Unix file mode. As in Go, a leading 0 means octal. The cluster's API uses `mode=recursive` for
 * the pin mode, so that value is accepted and ignored.
 */
const fileMode: Option<number> = (values, name) => {
  const given = text('0')(values, name)
  if (given === 'recursive') return 0
  const mode = /^(?:0[0-7]*|[1-9]\d*|0[box][\da-f]+)$/i.test(given)
    ? Number(given.replace(/^0(?=\d)/, '0o'))
    : Number.NaN
  if (mode < 2 ** 32) return mode
  throw new BadRequestError(`could not convert value ${quoted(given)} to type "uint" (for option "-${name}")`)
}

export const ADD_OPTIONS = {
  // These options are handled by the `ipfs` program, which selects the files and prints the output.
  'recursive|r': noEffect,
  'dereference-args': noEffect,
  'dereference-symlinks': noEffect,
  'stdin-name': noEffect,
  'hidden|H': noEffect,
  ignore: noEffect,
  'ignore-rules-path': noEffect,
  'quiet|q': noEffect,
  'quieter|Q': noEffect,
  silent: flag(false),
  'progress|p': flag(false),
  'empty-dirs|E': flag(true),
  'only-hash|n': flag(false),
  'wrap-with-directory|w': flag(false),
  pin: flag(true),
  'pin-name': text(),
  'to-files': text(),
  'cid-version': integer(-1),
  hash: text(),
  'raw-leaves': flag(),
  'chunker|s': text(),
  'trickle|t': flag(false),
  'max-file-links': integer(0),
  'max-directory-links': integer(0),
  'max-hamt-fanout': integer(0),
  inline: flag(false),
  'inline-limit': integer(32),
  nocopy: refused('content is always copied into the cluster', flag(false)),
  fscache: noEffect,
  'preserve-mode': flag(false),
  'preserve-mtime': flag(false),
  mode: fileMode,
  mtime: integer(0),
  'mtime-nsecs': integer(0),
  ...FAST_PROVIDE,
  // In `add`, `local` is the cluster's option, which `readAddOptions` parses. It is not Kubo's old name for
  // `--offline`.
  local: noEffect
}

/** The parameters that `readAddOptions` parses and that Kubo does not have. */
export const CLUSTER_ADD_OPTIONS =
  /^(?:replication(?:-min|-max)?|(?:auto-)?name|shard(?:-size)?|user-allocations|expire-(?:at|in)|meta-.*|origins|protected|pin-update|profile|layout|format|no-pin|file-mode)$/

const KUBO_NAMES = new Set(namesOf(ADD_OPTIONS).filter((name) => name !== 'local'))

/**
 * Builds the upload options from Kubo's options and the cluster's own parameters.
 *
 * @param query - the whole query, which may contain cluster parameters such as `replication-min`
 * @throws {BadRequestError} if an option is invalid
 */
export function addOptionsOf(given: Values<typeof ADD_OPTIONS>, query: URLSearchParams): AddOptions {
  const own = new URLSearchParams([...query].filter(([name]) => !KUBO_NAMES.has(name)))
  const hash = given.hash?.toLowerCase() ?? 'sha2-256'
  const version = given['cid-version']
  // These two messages are Kubo's, and programs match on their text.
  if (hash !== 'sha2-256' && version === 0) throw new BadRequestError('CIDv0 only supports sha2-256')
  if (!given.pin && given['pin-name'] !== undefined) throw new BadRequestError('pin-name option requires pin to be set')
  if (!Number.isSafeInteger(given.mtime)) throw new BadRequestError(`--mtime=${query.get('mtime')} is out of range`)
  if (version >= 0 || hash !== 'sha2-256') own.set('cid-version', String(version >= 0 ? version : 1))
  if (given['pin-name'] !== undefined) own.set('name', given['pin-name'])
  const cluster = readOnClusterTime(own, readAddOptions)
  const options: AddOptions = {
    ...cluster,
    hash,
    chunker: given.chunker ?? cluster.chunker,
    layout: given.trickle ? 'trickle' : cluster.layout,
    noPin: cluster.noPin || !given.pin,
    progress: given.progress,
    wrapWithDirectory: given['wrap-with-directory'],
    onlyHash: given['only-hash'],
    inline: given.inline,
    inlineLimitBytes: given['inline-limit'],
    maxFileLinks: Math.max(0, given['max-file-links']),
    maxDirectoryLinks: Math.max(0, given['max-directory-links']),
    maxHamtFanout: given['max-hamt-fanout'],
    emptyDirs: given['empty-dirs'],
    preserveMode: given['preserve-mode'],
    preserveMtime: given['preserve-mtime'],
    fileMode: given.mode || cluster.fileMode,
    mtime: given.mtime,
    mtimeNsecs: given['mtime-nsecs']
  }
  return { ...options, rawLeaves: given['raw-leaves'] ?? usesRawLeaves(options) }
}
