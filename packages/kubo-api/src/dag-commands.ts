/**
 * Implements Kubo's `dag/*` commands for the embedded node. They work on whole DAGs, or on *documents*, which are
 * single blocks decoded as IPLD values.
 */

import { BadRequestError } from '@quorate/client/api'
import { carFile } from '@quorate/gateway'
import type { IpfsConnector } from '@quorate/ipfs'
import { isDocumentCodec, LinkStack, MAX_DOCUMENT_BYTES, packedLinksOf, unlimited } from '@quorate/ipfs/dag'
import { CID } from 'multiformats/cid'
import { codecNamed, hashNamed } from './codec-names.ts'
import { type CommandParts, type Commands, command, FOR_READERS, type ProxyCall } from './commands.ts'
import { DAG_IMPORT, importDag } from './dag-import.ts'
import { pathEnd, valueAt } from './dag-paths.ts'
import { flag, noEffect, text } from './options.ts'
import { blocksOf } from './reading.ts'
import { cidOf, DAG_PUT, only, recode, storeBlock } from './storing.ts'
import { uploadedFiles } from './uploaded-files.ts'

const GET_OPTIONS = { 'output-codec': text('dag-json') }
const STAT_OPTIONS = { 'progress|p': flag(true) }
const EXPORT_OPTIONS = { 'progress|p': noEffect, 'local-only': flag(false) }
const DOCUMENT_LIMIT = {
  bytes: MAX_DOCUMENT_BYTES,
  refusal: () => new BadRequestError(`a document has at most ${MAX_DOCUMENT_BYTES} bytes`)
}
/** Maximum number of roots for `dag/stat`. The limit is needed because every progress line lists all roots so far. */
const MAX_STAT_ROOTS = 10_000

export function dagCommands(parts: CommandParts): Commands {
  const { connector } = parts
  return {
    'dag/get': command({
      ...FOR_READERS,
      readsStdin: true,
      args: ['ref'],
      answersBytes: true,
      options: GET_OPTIONS,
      async run(call) {
        const codec = documentCodec('output-codec', call.options)
        const end = await pathEnd(connector, call, call.args[0]!)
        const { read, allowance = unlimited } = blocksOf(connector, call)
        const bytes = await valueAt(call, end, await read(end.cid), codec)
        allowance.hold(bytes.buffer.byteLength)
        return { bytes: only(bytes) }
      }
    }),
    'dag/put': command({
      ...DAG_PUT,
      async *run(call) {
        const { options, allowance = unlimited } = call
        const [input, codec] = [documentCodec('input-codec', options), documentCodec('store-codec', options)]
        const hash = hashNamed(options.hash)
        for await (const file of uploadedFiles(call, DOCUMENT_LIMIT, allowance)) {
          const bytes = await recode(call, { bytes: file, from: input, to: codec })
          const cid = cidOf(bytes, codec, hash)
          await storeBlock(parts, { cid, bytes }, options.pin, call.signal)
          yield { Cid: { '/': cid.toString() } }
        }
      }
    }),
    'dag/resolve': command({
      ...FOR_READERS,
      readsStdin: true,
      args: ['ref'],
      async run(call) {
        const { cid, rest } = await pathEnd(connector, call, call.args[0]!)
        return { Cid: { '/': cid.toString() }, RemPath: rest.map((name) => `/${name.toWellFormed()}`).join('') }
      }
    }),
    'dag/stat': command({
      ...FOR_READERS,
      readsStdin: true,
      args: ['root...'],
      options: STAT_OPTIONS,
      run: (call) => dagStat(connector, call)
    }),
    'dag/export': command({
      ...FOR_READERS,
      readsStdin: true,
      args: ['root'],
      answersBytes: true,
      options: EXPORT_OPTIONS,
      async run(given) {
        const skipsMissing = given.options['local-only']
        if (skipsMissing && given.query.has('offline') && !given.isOffline)
          throw new BadRequestError('--local-only implies --offline and cannot be combined with --offline=false')
        const call = { ...given, isOffline: given.isOffline || skipsMissing }
        const { cid: root } = await pathEnd(connector, call, call.args[0]!)
        const content = { root, above: [], links: 'all', withInlined: true, skipsMissing } as const
        return { bytes: carFile(content, blocksOf(connector, call)) }
      }
    }),
    'dag/import': command({ ...DAG_IMPORT, run: (call) => importDag(parts, call) })
  }
}

function documentCodec<Name extends string>(option: Name, options: Readonly<Record<Name, string>>): number {
  const code = codecNamed(options[option])
  if (isDocumentCodec(code)) return code
  throw new BadRequestError(
    `--${option}=${options[option]} is not supported: the codecs are dag-json, dag-cbor, dag-pb, json, cbor and raw`
  )
}

/**
 * Gives a CIDv0 a different key than its CIDv1 form, by using a private-use codec. Kubo counts the two versions as two
 * blocks, whereas `LinkStack` would treat them as one.
 */
const withVersion = (cid: CID): CID => (cid.version === 0 ? CID.createV1(0x3fffff, cid.multihash) : cid)

async function* dagStat(connector: IpfsConnector, call: ProxyCall<{ progress: boolean }>): AsyncGenerator<object> {
  if (call.args.length > MAX_STAT_ROOTS) throw new BadRequestError(`dag/stat takes at most ${MAX_STAT_ROOTS} roots`)
  const { read, allowance = unlimited } = blocksOf(connector, call)
  const all = new LinkStack(allowance)
  const stats: { Cid: string; Size: number | undefined; NumBlocks: number }[] = []
  let [blocks, uniqueBytes, bytes] = [0, 0, 0]
  for (const path of call.args) {
    const { cid: root, rest } = await pathEnd(connector, call, path)
    if (rest.length > 0) throw new BadRequestError('cannot return size for anything other than a DAG with a root CID')
    const stat: (typeof stats)[number] = { Cid: call.cidText(root), Size: undefined, NumBlocks: 0 }
    stats.push(stat)
    const next = new LinkStack(allowance)
    for (let cid: CID | undefined = root; cid !== undefined; cid = next.pop()) {
      if (!next.see(withVersion(cid))) {
        await allowance.turn(cid.bytes.length)
        continue
      }
      const block = await read(cid)
      next.pushPacked(packedLinksOf(cid, block))
      // Kubo omits fields whose value is zero.
      stat.Size = (stat.Size ?? 0) + block.length || undefined
      stat.NumBlocks++
      bytes += block.length
      if (all.see(withVersion(cid))) [blocks, uniqueBytes] = [blocks + 1, uniqueBytes + block.length]
      if (call.options.progress) yield { TotalSize: uniqueBytes || undefined, DagStats: stats }
    }
  }
  yield {
    UniqueBlocks: blocks,
    TotalSize: uniqueBytes || undefined,
    SharedSize: bytes - uniqueBytes || undefined,
    Ratio: uniqueBytes === 0 ? 1 : shortFloat(Math.fround(bytes) / Math.fround(uniqueBytes)),
    DagStats: stats
  }
}

/** Rounds a number as Go prints a `float32`: to the fewest digits that still identify the same 32-bit value. */
function shortFloat(value: number): number {
  const single = Math.fround(value)
  for (let digits = 1; ; digits++) {
    const short = Number(single.toPrecision(digits))
    if (Math.fround(short) === single) return short
  }
}
