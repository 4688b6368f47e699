/** The commands that the IPFS proxy answers for the whole cluster, as IPFS Cluster does. */

import { BadRequestError } from '@quorate/client/api'
import type { ClusterPeer } from '../../ports.ts'
import { isMultipart, readUpload } from '../rest/upload.ts'
import { readKuboAddOptions } from './add-options.ts'
import type { CommandParts, Commands, ProxyCall } from './commands.ts'

export function clusterCommands({ peer }: CommandParts): Commands {
  return {
    add: async (call) => add(peer, call)
  }
}

/** @throws {BadRequestError} if there is no argument */
export function needed(args: readonly string[], name: string): readonly string[] {
  if (args.length === 0) throw new BadRequestError(`argument "${name}" is required`)
  return args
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
