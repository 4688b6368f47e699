/** Kubo's `key` commands and `name publish`, for the names of the cluster. With a Kubo daemon, `shared-names.ts` decides which calls come here. */

import { errorMessage } from '@quorate/base'
import {
  ApiError,
  BadRequestError,
  keyFormatQuery,
  maxKeyFileBytes,
  namePublishQuery,
  newKeyQuery
} from '@quorate/client/api'
import type { IpfsConnector } from '@quorate/ipfs'
import { base32 } from 'multiformats/bases/base32'
import { base36 } from 'multiformats/bases/base36'
import { base58btc } from 'multiformats/bases/base58'
import { CID } from 'multiformats/cid'
import { senderOf } from '../../http/authenticate.ts'
import type { OwnName, OwnNames } from '../../ports.ts'
import { checkRecordTimes } from '../publish-rights.ts'
import { readUpload } from '../rest/upload.ts'
import { ipfsPath, needed } from './cluster-commands.ts'
import type { Command, Commands, ProxyCall } from './commands.ts'
import { flagOf, optionOf } from './name-options.ts'

/** The embedded node would search for missing content until the caller gives up. */
const RESOLVE_TIMEOUT_MS = 20_000

export interface KubosKey {
  readonly Name: string
  readonly Id: string
}

/** The key that `name publish` is asked to use. */
export const keyOf = (query: URLSearchParams): string => optionOf(query, 'key', 'k') || 'self'

/** Obeys `--ipns-base`. Call it before any change. @throws {BadRequestError} */
export function keyWriter(query: URLSearchParams): (name: OwnName) => KubosKey {
  const word = optionOf(query, 'ipns-base') || 'base36'
  if (word === 'b58mh' || word === 'v0') return ({ label, id }) => ({ Name: label, Id: id })
  const base = [base36, base32, base58btc].find(({ name, prefix }) => word === name || word === prefix)
  if (base === undefined)
    throw new BadRequestError(
      `ipns-base must be base36, base32, base58btc or b58mh, not ${JSON.stringify(word.slice(0, 40))}`
    )
  return ({ label, name }) => ({ Name: label, Id: CID.parse(name, base36).toString(base) })
}

/** In Kubo, `self` is the identity of the node. A name that only one peer could sign would be lost with that peer. */
function notSelf(label: string): string {
  if (label !== 'self') return label
  throw new BadRequestError(
    'the cluster has no key "self". Create a key with "key gen NAME", and publish with --key=NAME'
  )
}

export function keyCommands(names: OwnNames, connector: Pick<IpfsConnector, 'resolve' | 'getBlock'>): Commands {
  const list: Command = async ({ query, signal }) => {
    const write = keyWriter(query)
    return { Keys: (await names.list({ signal })).map(write) }
  }
  return {
    'key/ls': list,
    'key/list': list,
    'key/gen': async ({ args, query, signal }) => {
      const write = keyWriter(query)
      const size = optionOf(query, 'size', 's')
      const key = newKeyQuery.read(new URLSearchParams({ type: optionOf(query, 'type', 't'), size }))
      return { ...write(await names.create(notSelf(needed(args, 'name')[0]!), { ...key, signal })) }
    },
    'key/import': async (call) => {
      const write = keyWriter(call.query)
      const label = notSelf(needed(call.args, 'name')[0]!)
      // The file itself shows its format.
      keyFormatQuery.read(new URLSearchParams({ format: optionOf(call.query, 'format', 'f') }))
      return { ...write(await names.importKey(label, await uploadedKey(call), { signal: call.signal })) }
    },
    'key/rm': async ({ args, query, signal }) => {
      const write = keyWriter(query)
      // A wrong argument removes nothing.
      const found = new Map<string, OwnName>()
      for (const which of needed(args, 'name')) {
        const name = await names.get(which, { signal })
        found.set(name.id, name)
      }
      for (const id of found.keys()) await names.remove(id, { signal })
      return { Keys: [...found.values()].map(write) }
    },
    'key/rename': async ({ args, query, signal }) => {
      const write = keyWriter(query)
      const isForced = flagOf(query, ['force', 'f'], false)
      const [was, to] = [needed(args, 'name')[0]!, needed(args.slice(1), 'newName')[0]!]
      const renamed = await names.rename(was, notSelf(to), { signal }).catch((error) => {
        if (!isForced || !(error instanceof ApiError) || error.code !== 'name-exists') throw error
        throw new BadRequestError(`--force does not delete a key of the cluster: remove ${JSON.stringify(to)} first`)
      })
      return { Was: was, Now: renamed.label, Id: write(renamed).Id, Overwrite: false }
    },
    'name/publish': async ({ args, query, request, signal }) => {
      const write = keyWriter(query)
      refuseRecordOptions(query)
      const [ttl, lifetime] = [optionOf(query, 'ttl'), optionOf(query, 'lifetime', 't')]
      const { value: _value, ...times } = namePublishQuery.read(new URLSearchParams({ ttl, lifetime }))
      checkRecordTimes(senderOf(request), times)
      const path = ipfsPath(needed(args, 'ipfs-path')[0]!)
      const { id } = await names.get(notSelf(keyOf(query)), { signal })
      if (flagOf(query, ['resolve'], true)) await checkExists(connector, path, signal)
      const name = await names.publish(id, path, { ...times, signal })
      return { Name: write(name).Id, Value: name.published?.value }
    }
  }
}

function refuseRecordOptions(query: URLSearchParams): void {
  if (optionOf(query, 'sequence') !== '')
    throw new BadRequestError('--sequence is not supported: the cluster chooses a number above all earlier ones')
  if (!flagOf(query, ['v1compat'], true))
    throw new BadRequestError('--v1compat=false is not supported: each record has both signatures')
  if (flagOf(query, ['offline'], false))
    throw new BadRequestError('--offline is not supported: the leader announces every record, unless it is private')
}

async function checkExists(
  connector: Pick<IpfsConnector, 'resolve' | 'getBlock'>,
  path: string,
  outer: AbortSignal
): Promise<void> {
  const timeout = AbortSignal.timeout(RESOLVE_TIMEOUT_MS)
  const signal = AbortSignal.any([outer, timeout])
  try {
    await connector.getBlock(await connector.resolve(path, { signal }), { signal })
  } catch (cause) {
    outer.throwIfAborted()
    const reason = timeout.aborted ? `it was not found in ${RESOLVE_TIMEOUT_MS / 1000} seconds` : errorMessage(cause)
    throw new BadRequestError(`cannot resolve ${path}: ${reason}. --resolve=false publishes it anyway`, { cause })
  }
}

async function uploadedKey({ request, signal }: ProxyCall): Promise<Uint8Array> {
  for await (const { content } of readUpload(request, signal)) {
    let bytes = Buffer.alloc(0)
    for await (const part of content) {
      bytes = Buffer.concat([bytes, part])
      if (bytes.length > maxKeyFileBytes) throw new BadRequestError(`a key file has at most ${maxKeyFileBytes} bytes`)
    }
    return bytes
  }
  throw new BadRequestError('file argument "key" is required')
}
