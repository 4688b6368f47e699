/** Implements Kubo's `block/*` commands, `refs/local` and `diag/healthy` for the embedded node. */

import { BadRequestError } from '@quorate/client/api'
import { type BlockRemoval, EMPTY_FOLDER } from '@quorate/ipfs'
import { builtInBytes, DAG_PB, parseCid, SHA2_256 } from '@quorate/ipfs/dag'
import type { CID } from 'multiformats/cid'
import { codecNamed, hashNamed } from './codec-names.ts'
import { type CommandParts, type Commands, command, FOR_READERS, type ProxyCall } from './commands.ts'
import { pathEnd } from './dag-paths.ts'
import { flag, type Values } from './options.ts'
import { pinOf } from './pin-commands.ts'
import { blocksOf } from './reading.ts'
import { BLOCK_LIMIT, BLOCK_PUT, cidOf, only, storeBlock } from './storing.ts'
import { uploadedFiles } from './uploaded-files.ts'

/** Maps values of the deprecated `--format` option to codec names, where the two differ. */
const FORMATS = new Map([
  ['v0', 'dag-pb'],
  ['protobuf', 'dag-pb'],
  ['cbor', 'dag-cbor']
])

const RM_OPTIONS = { 'force|f': flag(false), 'quiet|q': flag(false) }

export function blockCommands(parts: CommandParts): Commands {
  const { connector } = parts
  const reading = { ...FOR_READERS, args: ['cid'], readsStdin: true } as const
  return {
    'block/get': command({
      ...reading,
      answersBytes: true,
      async run(call) {
        const { cid } = await pathEnd(connector, call, call.args[0]!)
        return { bytes: only(await blocksOf(connector, call).read(cid)) }
      }
    }),
    'block/stat': command({
      ...reading,
      async run(call) {
        const { cid } = await pathEnd(connector, call, call.args[0]!)
        return { Key: call.cidText(cid), Size: (await blocksOf(connector, call).read(cid)).length }
      }
    }),
    'block/put': command({
      ...BLOCK_PUT,
      async *run(call) {
        const cidFor = cidMaker(call.options)
        for await (const bytes of uploadedFiles(call, BLOCK_LIMIT)) {
          const cid = cidFor(bytes)
          await storeBlock(parts, { cid, bytes }, call.options.pin, call.signal)
          yield { Key: call.cidText(cid), Size: bytes.length }
        }
      }
    }),
    'block/rm': command({
      role: 'admin',
      args: ['cid...'],
      options: RM_OPTIONS,
      run: (call) => removeBlocks(parts, call)
    }),
    // Kubo's container image uses this command as its health check.
    'diag/healthy': command({
      ...FOR_READERS,
      async run(call) {
        await blocksOf(connector, { ...call, isOffline: true }).read(parseCid(EMPTY_FOLDER))
        return { json: only('"ok"\n') }
      }
    }),
    'refs/local': command({
      role: 'admin',
      args: [],
      async *run({ signal, cidText }) {
        for await (const { cid } of connector.embedded!.listBlocks!({ signal })) yield { Ref: cidText(cid), Err: '' }
      }
    })
  }
}

/**
 * Implements `block/rm`, which removes blocks from this peer's IPFS node. The node itself refuses to delete a block
 * that it still needs. The pinset is checked first, because it also contains pins that are allocated only to other
 * peers.
 */
async function* removeBlocks(
  { peer, connector }: CommandParts,
  call: ProxyCall<Values<typeof RM_OPTIONS>>
): AsyncGenerator<object> {
  const { options, signal } = call
  const blocks: { cid: CID; mode: string | undefined }[] = []
  for (const path of call.args) {
    const { cid } = await pathEnd(connector, call, path)
    blocks.push({ cid, mode: (await pinOf(peer, cid.toString(), signal))?.mode })
  }
  const unpinned = blocks.filter(({ mode }) => mode === undefined).map(({ cid }) => cid.toString())
  const removals = (unpinned.length === 0 ? [] : await connector.embedded!.removeBlocks!(unpinned, { signal })).values()
  for (const { cid, mode } of blocks) {
    const error = mode === undefined ? refusalOf(cid, removals.next().value!, options.force) : `pinned: ${mode}`
    if (error !== undefined || !options.quiet) yield { Hash: call.cidText(cid), Error: error }
  }
}

/**
 * Returns the error for a block that was not removed, or undefined if there is no error. The messages follow Kubo's,
 * because its clients match on their text.
 */
function refusalOf(cid: CID, { state, via }: BlockRemoval, isForced: boolean): string | undefined {
  if (via !== undefined) return `pinned via ${via}`
  if (state === 'kept') return 'pinned: an upload or a read is using the block'
  return state === 'absent' && !isForced && builtInBytes(cid) === undefined ? `ipld: could not find ${cid}` : undefined
}

function cidMaker({ format, mhtype, mhlen, ...options }: Values<typeof BLOCK_PUT.options>): (bytes: Uint8Array) => CID {
  const hash = hashNamed(mhtype)
  if (format !== undefined && options['cid-codec'] !== 'raw')
    throw new BadRequestError('unable to use "format" (deprecated) and a custom "cid-codec" at the same time')
  const codec = codecNamed(format === undefined ? options['cid-codec'] : (FORMATS.get(format) ?? format))
  if (format !== 'v0') return (bytes) => cidOf(bytes, codec, hash, mhlen)
  if (hash.code !== SHA2_256 || (mhlen !== -1 && mhlen !== 32))
    throw new BadRequestError('only sha2-256 with 32 bytes is allowed with CIDv0')
  return (bytes) => cidOf(bytes, DAG_PB, hash).toV0()
}
