/**
 * Implements the `files` commands that change the caller's tree, and `files/flush`. `files/stat` and `files/read` are
 * in `content-commands.ts`, and `files/ls` is in `link-commands.ts`.
 *
 * Every change is stored and replicated before it is acknowledged, so `--flush` has no effect.
 */

import { posix } from 'node:path'
import { errorCode, errorMessage } from '@quorate/base'
import { BadRequestError } from '@quorate/client/api'
import { confirmAdmitted, readUpload, senderOf } from '@quorate/http'
import { type CidOptions, IpfsRequestError, type TreeEdit, TreeEditError, type TreeEditErrorCode } from '@quorate/ipfs'
import { DAG_PB, RAW } from '@quorate/ipfs/dag'
import { hashNamed } from './codec-names.ts'
import {
  type CommandParts,
  type Commands,
  command,
  FOR_PINNERS,
  FOR_READERS,
  type JsonAnswer,
  type ProxyCall
} from './commands.ts'
import { flag, integer, quoted, refused, text, type Values } from './options.ts'
import { requireHeld } from './pin-commands.ts'
import { blocksOf, ipfsPath, resolve } from './reading.ts'
import { findInTree, isContentPath, locate, NOT_EXIST, treePath } from './tree-paths.ts'

const FLUSH = { 'flush|f': flag(true) }
const PARENTS = { 'parents|p': flag(false) }
const CID_OPTIONS = { 'cid-version|cid-ver': integer(), hash: text() }
const CP_OPTIONS = { ...FLUSH, ...PARENTS, force: flag(false) }
const TOUCH_OPTIONS = { ...FLUSH, mtime: integer(0), 'mtime-nsecs': integer(0) }
const RM_OPTIONS = {
  'flush|f': refused('files rm always flushes for safety', flag(true)),
  'recursive|r': flag(false),
  force: flag(false)
}
const WRITE_OPTIONS = {
  ...FLUSH,
  ...PARENTS,
  ...CID_OPTIONS,
  'offset|o': integer(0),
  'create|e': flag(false),
  'truncate|t': flag(false),
  'count|n': integer(),
  'raw-leaves': flag()
}

/** Kubo's messages for the reasons why a command's edit can be refused. Programs match on their text. */
type Wording = Partial<Record<TreeEditErrorCode, string>>

const HAS_ENTRY = 'directory already has entry by that name'

/** The wording for an entry that cannot be put at `path`. */
export const placing = (prefix: string, path: string): Wording => ({
  'not-found': `${prefix}: cannot put node in path ${path}: ${NOT_EXIST}`,
  exists: `${prefix}: cannot put node in path ${path}: ${HAS_ENTRY}`,
  'is-a-directory': `${prefix}: cannot unlink existing file: not a file: ${path}`
})

/** Gives a refused edit Kubo's wording. Other errors are returned unchanged. */
export function reworded(cause: unknown, wording: Wording): unknown {
  if (!(cause instanceof TreeEditError)) return cause
  const message = { 'not-found': NOT_EXIST, exists: HAS_ENTRY, ...wording }[cause.code as string] ?? cause.message
  return new IpfsRequestError(message, cause.code === 'not-found' ? 'not-found' : 'bad-request', { cause })
}

/** Waits for a change, and returns an empty body as Kubo does. `kubo-rpc-client` can take any text as an error. */
async function acknowledge(change: Promise<unknown>, wording: Wording = {}): Promise<JsonAnswer> {
  try {
    await change
  } catch (error) {
    throw reworded(error, wording)
  }
  return { json: (async function* (): AsyncGenerator<string> {})() }
}

export function filesCommands(parts: CommandParts): Commands {
  const apply = ({ signal }: ProxyCall, edit: TreeEdit, wording?: Wording) =>
    acknowledge(parts.peer.files.edit([edit], { signal }), wording)
  return {
    'files/mkdir': command({
      ...FOR_PINNERS,
      args: ['path'],
      options: { ...FLUSH, ...PARENTS, ...CID_OPTIONS },
      run(call) {
        const edit = { path: treePath(call.args[0]!), parents: call.options.parents, ...cidOptionsOf(call.options) }
        return apply(call, { op: 'mkdir', ...edit }, { exists: 'file already exists' })
      }
    }),
    'files/cp': command({
      ...FOR_PINNERS,
      args: ['source', 'dest'],
      options: CP_OPTIONS,
      run: (call) => copy(parts, call)
    }),
    'files/mv': command({
      ...FOR_PINNERS,
      args: ['source', 'dest'],
      options: FLUSH,
      run: (call) => apply(call, { op: 'mv', from: treePath(call.args[0]!), path: treePath(call.args[1]!) })
    }),
    'files/rm': command({ ...FOR_PINNERS, args: ['path...'], options: RM_OPTIONS, run: (call) => remove(parts, call) }),
    'files/write': command({
      ...FOR_PINNERS,
      args: ['path'],
      file: 'data',
      options: WRITE_OPTIONS,
      run: (call) => write(parts, call)
    }),
    'files/chmod': command({
      ...FOR_PINNERS,
      args: ['mode', 'path'],
      options: FLUSH,
      run: (call) => apply(call, { op: 'chmod', path: treePath(call.args[1]!), mode: modeOf(call.args[0]!) })
    }),
    'files/touch': command({
      ...FOR_PINNERS,
      args: ['path'],
      options: TOUCH_OPTIONS,
      run(call) {
        const { mtime, 'mtime-nsecs': fraction } = call.options
        const time = { seconds: mtime + Math.floor(fraction / 1e9), nanoseconds: fraction % 1e9 }
        if (fraction < 0 || ![mtime, fraction, time.seconds].every(Number.isSafeInteger))
          throw new BadRequestError(`the time --mtime=${mtime} --mtime-nsecs=${fraction} is out of range`)
        return apply(call, { op: 'touch', path: treePath(call.args[0]!), mtime: mtime === 0 ? undefined : time })
      }
    }),
    'files/flush': command({
      ...FOR_READERS,
      args: ['path?'],
      options: FLUSH,
      // As in Kubo, this is the only command whose path needs no leading slash.
      run: async (call) => ({ Cid: call.cidText(await locate(parts, call, `/${call.args[0] ?? ''}`, () => false)) })
    })
  }
}

function cidOptionsOf({ 'cid-version': version, hash }: Values<typeof CID_OPTIONS>): CidOptions {
  if (version !== undefined && version !== 0 && version !== 1)
    throw new BadRequestError(`unknown CID version: ${version}`)
  return hash === undefined ? { cidVersion: version } : { cidVersion: 1, hash: hashNamed(hash.toLowerCase()).name }
}

/**
 * Converts the argument of `files/chmod` to POSIX permission bits. Kubo reads it as Go's `os.FileMode`, which has other
 * bits for setuid, setgid and the sticky bit. So `4755` gives the mode 755, here as well.
 */
function modeOf(given: string): number {
  const mode = /^[+-]?[0-7]+$/.test(given) ? Number.parseInt(given, 8) : Number.NaN
  if (!(Math.abs(mode) < 2 ** 31))
    throw new BadRequestError(`the mode ${quoted(given)} is not an octal number such as 644`)
  return ((mode >> 12) & 0o6000) | ((mode >> 11) & 0o1000) | (mode & 0o777)
}

async function copy(parts: CommandParts, call: ProxyCall<Values<typeof CP_OPTIONS>>): Promise<JsonAnswer> {
  const { peer, connector, owned } = parts
  const { args, options, signal } = call
  const isContent = isContentPath(args[0]!)
  const from = isContent ? ipfsPath(args[0]!).replace(/^\/ipld\//, '/ipfs/') : treePath(args[0]!)
  const dest = treePath(args[1]!)
  const path = dest.endsWith('/') ? dest + posix.basename(from) : dest
  const place = { path, parents: options.parents, overwrite: options.force ? ('file' as const) : undefined }
  if (!isContent) {
    const change = peer.files.edit([{ op: 'cp', from, ...place }], { signal }).catch(async (cause: unknown) => {
      // The error does not say whether the source or the destination's folder is missing.
      if (cause instanceof TreeEditError && cause.code === 'not-found' && !(await findInTree(parts, call, from)))
        throw new IpfsRequestError(`cp: cannot get node from path ${from}: ${NOT_EXIST}`, 'not-found', { cause })
      throw cause
    })
    return await acknowledge(change, placing('cp', path))
  }
  let source = from
  // Read the root first, so that a wrong source fails at once. An owner's reads are limited to what the members have,
  // whereas the copy may fetch content within the owner's quota.
  if (owned === undefined || call.isOffline) {
    const cid = await resolve(connector, call, from)
    if (cid.code !== DAG_PB && cid.code !== RAW)
      throw new BadRequestError(`cp: source must be a valid UnixFS (dag-pb or raw codec), and ${cid} is not`)
    await blocksOf(connector, call).read(cid)
    if (call.isOffline) await requireHeld(peer, [cid.toString()], call)
    source = `/ipfs/${cid}`
  }
  const change = peer.files.copy(source, (cid) => [{ op: 'put', cid, ...place }], { signal })
  return await acknowledge(change, placing('cp', path))
}

/**
 * As in Kubo, each path is removed even if others cannot be. The answer has a line for each failure, and then ends with
 * an error.
 */
async function* remove(
  { peer }: CommandParts,
  { args, options: { recursive, force }, signal }: ProxyCall<Values<typeof RM_OPTIONS>>
): AsyncGenerator<string> {
  /** Removes the paths in one change. Returns the reason if that change is refused. */
  async function refusalFor(paths: readonly string[]): Promise<string | undefined> {
    try {
      const edits = paths.map((path) => ({ op: 'rm', path: treePath(path), recursive, force }) as const)
      await peer.files.edit(edits, { signal })
      return undefined
    } catch (error) {
      const isOfPath = error instanceof TreeEditError || errorCode(error) === 'file-locked'
      if (!isOfPath && paths.every((path) => path.startsWith('/'))) throw error
      return errorMessage(reworded(error, { 'is-a-directory': 'path is a directory, use -r to remove directories' }))
    }
  }
  // One change for all paths is much faster than one for each.
  if (args.length > 1 && (await refusalFor(args)) === undefined) return
  const failures: string[] = []
  for (const path of args) {
    const refusal = await refusalFor([path])
    if (refusal !== undefined) failures.push(`${path}: ${refusal}`.toWellFormed())
  }
  yield* failures
  if (failures.length > 0) throw new BadRequestError("can't remove some files")
}

async function write({ peer }: CommandParts, call: ProxyCall<Values<typeof WRITE_OPTIONS>>): Promise<JsonAnswer> {
  const { args, options, request, signal } = call
  const { offset, create, parents, truncate, count = Number.POSITIVE_INFINITY } = options
  const path = treePath(args[0]!)
  if (offset < 0) throw new BadRequestError('cannot have negative write offset')
  if (count < 0) throw new BadRequestError('cannot have negative byte count')
  const how = { path, offset, create, parents, truncate, rawLeaves: options['raw-leaves'], ...cidOptionsOf(options) }
  const notAFile = `${path} was not a file`
  const wording = { 'is-a-directory': notAFile, 'not-found': parents && path.endsWith('/') ? notAFile : NOT_EXIST }
  for await (const { type, content } of readUpload(request, signal)) {
    if (type !== 'file') break
    async function* data(): AsyncGenerator<Uint8Array> {
      let left = count
      for await (const part of content) {
        if (left > 0) yield part.subarray(0, Math.min(left, part.length))
        left -= part.length
        if (left <= 0) break
      }
      // The token may have been revoked during the upload.
      await confirmAdmitted(senderOf(request), signal)
    }
    return await acknowledge(peer.files.write(data(), how, { signal }), wording)
  }
  throw new BadRequestError("file argument 'data' is required, and must be a file")
}
