/** The commands that the IPFS proxy answers for the whole cluster, as IPFS Cluster does. */

import { errorMessage } from '@quorate/base'
import {
  BadRequestError,
  type CidString,
  defaultPinOptions,
  formatContentPath,
  type PinMode,
  PinNotFoundError,
  type PinOptions,
  parseContentPath
} from '@quorate/client/api'
import { IpfsRequestError } from '@quorate/ipfs'
import { nameOfSender } from '../../http/authenticate.ts'
import { refuseProtected } from '../../pins/requests/pin-request.ts'
import type { ClusterPeer } from '../../ports.ts'
import { isMultipart, readUpload } from '../rest/upload.ts'
import { readKuboAddOptions } from './add-options.ts'
import { type CommandParts, type Commands, jsonOfItems, type ProxyCall } from './commands.ts'

export function clusterCommands({ peer, connector }: CommandParts): Commands {
  const cidAt = async (path: string, signal: AbortSignal): Promise<CidString> => {
    const full = ipfsPath(path)
    const { namespace, root, segments } = parseContentPath(full)
    return namespace !== 'ipns' && segments.length === 0 ? root : await connector.resolve(full, { signal })
  }
  return {
    'pin/add': async ({ args, query, signal }) => {
      const options = { ...defaultPinOptions, name: query.get('name') ?? '', mode: modeOf(query) }
      const pins: CidString[] = []
      for (const path of needed(args, 'ipfs-path')) pins.push((await pinPath(peer, path, options, signal)).cid)
      return { Pins: pins }
    },
    'pin/rm': async ({ args, request, signal }) => {
      const pins: CidString[] = []
      for (const path of needed(args, 'ipfs-path'))
        pins.push((await peer.pins.unpinPath(ipfsPath(path), { signal, by: nameOfSender(request) })).cid)
      return { Pins: pins }
    },
    'pin/update': async ({ args: [from, to], query, request, signal }) => {
      if (from === undefined) throw new BadRequestError('argument "from-path" is required')
      if (to === undefined) throw new BadRequestError('argument "to-path" is required')
      const old = await cidAt(from, signal)
      const cid = await cidAt(to, signal)
      const { pin } = await peer.pins.allocation(old, 'default', { signal })
      const replaces = query.get('unpin') !== 'false' && cid !== old
      if (replaces) refuseProtected(pin)
      await pinPath(peer, cid, { ...defaultPinOptions, name: pin.name, pinUpdate: old }, signal)
      if (replaces) await peer.pins.unpin(old, { signal, by: nameOfSender(request) })
      return { Pins: [old, cid] }
    },
    'pin/ls': (call) => listPins(peer, cidAt, call),
    add: async (call) => add(peer, call),
    'repo/stat': async ({ signal }) => {
      const { repoSizeBytes, storageMaxBytes } = await peer.content.repoStat({ signal })
      // kubo-rpc-client fails without the other three, which a cluster does not have.
      return { RepoSize: repoSizeBytes, StorageMax: storageMaxBytes, NumObjects: 0, RepoPath: '', Version: '' }
    },
    'repo/gc': async ({ signal }) => collectGarbage(peer, signal)
  }
}

/** @throws {BadRequestError} if there is no argument */
export function needed(args: readonly string[], name: string): readonly string[] {
  if (args.length === 0) throw new BadRequestError(`argument "${name}" is required`)
  return args
}

/** @throws {BadRequestError} if the argument is neither a CID nor a path */
export function ipfsPath(path: string): string {
  try {
    return formatContentPath(parseContentPath(path.startsWith('/') ? path : `/ipfs/${path}`))
  } catch (cause) {
    throw new BadRequestError(errorMessage(cause), { cause })
  }
}

const pinPath = (peer: ClusterPeer, path: string, options: PinOptions, signal: AbortSignal) =>
  peer.pins.pinPath(ipfsPath(path), options, { signal })

/** `recursive=false` is the older form of `type=direct`. */
const modeOf = (query: URLSearchParams): PinMode =>
  query.get('type') === 'direct' || query.get('recursive') === 'false' ? 'direct' : 'recursive'

/** The cluster knows only whole pins, so nothing is `indirect`. */
const PIN_LS_TYPES = ['direct', 'indirect', 'recursive', 'all']

async function listPins(
  peer: ClusterPeer,
  cidAt: (path: string, signal: AbortSignal) => Promise<CidString>,
  { args, query, signal }: ProxyCall
) {
  const type = query.get('type') || 'all'
  const part = query.get('name') ?? ''
  if (!PIN_LS_TYPES.includes(type))
    throw new BadRequestError(`invalid type '${type}', must be one of {${PIN_LS_TYPES.join(', ')}}`)
  async function* pins() {
    for (const path of args) {
      const cid = await cidAt(path, signal)
      // Programs look for these words of Kubo.
      const missing = (cause?: unknown) => new IpfsRequestError(`path '${path}' is not pinned`, 'not-found', { cause })
      const { pin } = await peer.pins.allocation(cid, 'default', { signal }).catch((cause) => {
        throw cause instanceof PinNotFoundError ? missing(cause) : cause
      })
      if (type !== 'all' && type !== pin.mode) throw missing()
      yield pin
    }
    if (args.length > 0) return
    for await (const pin of peer.pins.allocations('default', { signal })) {
      // The shards of large content are an inner matter of the cluster, but not its root.
      const isWhole = pin.type === 'pin' || pin.type === 'meta-pin'
      if (isWhole && (type === 'all' || type === pin.mode) && pin.name.includes(part)) yield pin
    }
  }
  if (query.get('stream') === 'true' || query.get('s') === 'true') {
    return (async function* () {
      for await (const { cid, mode, name } of pins())
        yield { Cid: cid, Type: mode, ...(name === '' ? {} : { Name: name }) }
    })()
  }
  async function* keys() {
    for await (const { cid, mode, name } of pins())
      yield `"${cid}":${JSON.stringify({ Type: mode, ...(name === '' ? {} : { Name: name }) })}`
  }
  return { json: jsonOfItems('{"Keys":{', keys(), '}}') }
}

async function* add(peer: ClusterPeer, { query, request, signal }: ProxyCall): AsyncGenerator<object> {
  if (!isMultipart(request)) throw new BadRequestError("request Content-Type isn't multipart/form-data")
  const options = readKuboAddOptions(query)
  const outputs = peer.content.add(readUpload(request, signal), options, { signal })
  // Kubo names a file without a name by its CID, but not the directory around it.
  const isWrapped = options.wrapWithDirectory
  for await (const { name, cid, bytes, size } of outputs) {
    if (cid === undefined) yield { Name: name.toWellFormed(), Bytes: bytes }
    else yield { Name: name === '' && !isWrapped ? cid : name.toWellFormed(), Hash: cid, Size: String(size) }
  }
}

async function* collectGarbage(peer: ClusterPeer, signal: AbortSignal): AsyncGenerator<object> {
  for await (const { keys, error, peername } of peer.content.repoGc({ local: false }, { signal })) {
    for (const key of keys) yield { Key: { '/': key } }
    if (error !== '') yield { Error: `${peername}: ${error}` }
  }
}
