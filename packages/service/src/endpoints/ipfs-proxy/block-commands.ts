/** The commands for single blocks on the embedded node. */

import { BadRequestError, defaultPinOptions } from '@quorate/client/api'
import { DAG_CBOR, DAG_JSON, DAG_PB, hashFunctionNamed, MAX_BLOCK_BYTES, RAW } from '@quorate/ipfs/dag'
import { CID } from 'multiformats/cid'
import * as Digest from 'multiformats/hashes/digest'
import { carFile } from '../gateway/car.ts'
import { readUpload } from '../rest/upload.ts'
import { type CommandParts, type Commands, command, type ProxyCall } from './commands.ts'
import { importDag } from './dag-import.ts'
import { blocksOf, resolve } from './reading.ts'

const CODECS: Readonly<Record<string, number>> = {
  raw: RAW,
  'dag-pb': DAG_PB,
  'dag-cbor': DAG_CBOR,
  'dag-json': DAG_JSON
}

export function blockCommands({ peer, connector }: CommandParts): Commands {
  const reading = { role: 'read', args: ['cid'], readsStdin: true } as const
  return {
    'block/get': command({
      ...reading,
      answersBytes: true,
      run: async (call) => ({
        bytes: only(await blocksOf(connector, call).read(await resolve(connector, call, call.args[0]!)))
      })
    }),
    'block/stat': command({
      ...reading,
      async run(call) {
        const cid = await resolve(connector, call, call.args[0]!)
        return { Key: cid.toString(), Size: (await blocksOf(connector, call).read(cid)).length }
      }
    }),
    'block/put': async function* (call) {
      for await (const bytes of uploadedBlocks(call)) {
        const cid = cidOf(bytes, call.query)
        const stored = await connector.putBlocks(only({ cid, bytes }), call)
        try {
          if (call.query.get('pin') === 'true') await peer.pins.pin(cid, defaultPinOptions, call)
        } finally {
          stored.release()
        }
        yield { Key: cid, Size: bytes.length }
      }
    },
    'dag/export': command({
      ...reading,
      answersBytes: true,
      async run(call) {
        const root = await resolve(connector, call, call.args[0]!)
        return { bytes: carFile({ root, above: [], links: 'all', withInlined: true }, blocksOf(connector, call)) }
      }
    }),
    'dag/import': (call) => importDag(peer, call)
  }
}

async function* only<T>(value: T): AsyncGenerator<T> {
  yield value
}

async function* uploadedBlocks({ request, signal }: ProxyCall): AsyncGenerator<Uint8Array> {
  for await (const { content } of readUpload(request, signal)) {
    const parts: Uint8Array[] = []
    let length = 0
    for await (const part of content) {
      length += part.length
      if (length > MAX_BLOCK_BYTES) throw new BadRequestError(`a block has at most ${MAX_BLOCK_BYTES} bytes`)
      parts.push(part)
    }
    yield Buffer.concat(parts)
  }
}

function cidOf(bytes: Uint8Array, query: URLSearchParams): string {
  const codec = query.get('cid-codec') || 'raw'
  const name = query.get('mhtype') || 'sha2-256'
  const hash = hashFunctionNamed(name)
  if (!Object.hasOwn(CODECS, codec))
    throw new BadRequestError(`cid-codec ${JSON.stringify(codec.slice(0, 40))} is not supported`)
  if (hash === undefined) throw new BadRequestError(`mhtype ${JSON.stringify(name.slice(0, 40))} is not supported`)
  return CID.createV1(CODECS[codec]!, Digest.create(hash.code, hash.digest(bytes))).toString()
}
