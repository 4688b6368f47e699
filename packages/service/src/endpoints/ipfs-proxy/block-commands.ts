/** The commands for single blocks on the embedded node. */

import { BadRequestError } from '@quorate/client/api'
import { DAG_PB, MAX_BLOCK_BYTES, SHA2_256 } from '@quorate/ipfs/dag'
import type { CID } from 'multiformats/cid'
import { codecNamed, hashNamed } from './codec-names.ts'
import { type CommandParts, type Commands, command } from './commands.ts'
import { pathEnd } from './dag-paths.ts'
import type { Values } from './options.ts'
import { blocksOf } from './reading.ts'
import { BLOCK_PUT, BLOCK_TOO_LARGE, cidOf, only, storeBlock, uploadedFiles } from './storing.ts'

/** The values of `format` that are not the names of their codecs. */
const FORMATS = new Map([
  ['v0', 'dag-pb'],
  ['protobuf', 'dag-pb'],
  ['cbor', 'dag-cbor']
])

export function blockCommands(parts: CommandParts): Commands {
  const { connector } = parts
  const reading = { role: 'read', args: ['cid'], readsStdin: true } as const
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
        return { Key: cid.toString(), Size: (await blocksOf(connector, call).read(cid)).length }
      }
    }),
    'block/put': command({
      ...BLOCK_PUT,
      async *run(call) {
        const cidFor = cidMaker(call.options)
        for await (const bytes of uploadedFiles(call, { bytes: MAX_BLOCK_BYTES, refusal: BLOCK_TOO_LARGE })) {
          const cid = cidFor(bytes)
          await storeBlock(parts, { cid, bytes }, call.options.pin, call.signal)
          yield { Key: cid.toString(), Size: bytes.length }
        }
      }
    })
  }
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
