/**
 * Uploads a file that is too large for one request. The page builds a balanced DAG with raw leaves, and sends each
 * node with its leaves as a *part* of a difference. A part that links to other parts replaces them (decision 0090).
 * If the leaves of a node do not fit into one request, some travel ahead below temporary nodes.
 */

import { sha256 } from '@noble/hashes/sha2.js'
import { type BlockFrame, cidFromBytes, cidToBytes, syncLimits, textFrame } from '@quorate/client'
import { client } from '../api.ts'
import { CHUNK_BYTES, MAX_LINKS, REQUEST_BYTES, repeated, type Sending, sendSized, sizer } from './requests.ts'
import { find } from './tree.ts'

const [RAW, DAG_PB] = [0x55, 0x70]
/** A part with this root only releases the parts that it names. */
const EMPTY_FOLDER = 'QmUNLLsPACCz1vLxQVkXqqLX5R1X345qqfHbsf67hvA3Nn'

interface DagNode extends BlockFrame {
  readonly fileBytes: number
  readonly dagBytes: number
}

/** A browser has its own, much faster hash function only over HTTPS and on localhost. */
async function cidOf(codec: number, bytes: Uint8Array<ArrayBuffer>): Promise<Uint8Array> {
  const digest = isSecureContext ? new Uint8Array(await crypto.subtle.digest('SHA-256', bytes)) : sha256(bytes)
  return Uint8Array.of(1, codec, 0x12, digest.length, ...digest)
}

const varint = (value: number): number[] =>
  value < 0x80 ? [value] : [0x80 + (value % 0x80), ...varint(Math.floor(value / 0x80))]
/** Encodes a field of a protobuf message. */
const field = (number: number, value: number | readonly number[]): number[] =>
  typeof value === 'number' ? [8 * number, ...varint(value)] : [8 * number + 2, ...varint(value.length), ...value]

/** Returns the modification time to store with a file. */
export function timeOf(file: Blob): { readonly mtime: number; readonly mtimeNsecs: number } {
  const ms = Math.max(0, Math.floor(file instanceof File ? file.lastModified : Date.now()))
  return { mtime: Math.floor(ms / 1000), mtimeNsecs: (ms % 1000) * 1e6 }
}

function timeField({ mtime, mtimeNsecs }: ReturnType<typeof timeOf>): number[] {
  // The nanoseconds are field 2 of the type fixed32, and must be left out if they are 0.
  const fraction = mtimeNsecs === 0 ? [] : [8 * 2 + 5, ...[0, 8, 16, 24].map((shift) => (mtimeNsecs >> shift) & 0xff)]
  return field(8, [...field(1, mtime), ...fraction])
}

/** @see https://specs.ipfs.tech/unixfs/#dag-pb-node for the numbers of the fields */
async function parentOf(children: readonly DagNode[], fileBytes: number, time: number[] = []): Promise<DagNode> {
  const links = children.flatMap(({ cid, dagBytes }) =>
    field(2, [field(1, [...cid]), field(2, []), field(3, dagBytes)].flat())
  )
  const data = [field(1, 2), field(3, fileBytes), ...children.map((child) => field(4, child.fileBytes)), time].flat()
  const bytes = Uint8Array.from([...links, ...field(1, data)])
  const dagBytes = children.reduce((sum, child) => sum + child.dagBytes, bytes.length)
  return { cid: await cidOf(DAG_PB, bytes), bytes, fileBytes, dagBytes }
}

const sizeOf = (nodes: readonly DagNode[]): number => nodes.reduce((sum, { fileBytes }) => sum + fileBytes, 0)
const note = (value: object): BlockFrame => textFrame(JSON.stringify(value))

/** Frees the quota of parts. Those that cannot be released now expire after a day. */
async function release(all: string[]): Promise<void> {
  const empty = { cid: cidToBytes(EMPTY_FOLDER), bytes: Uint8Array.from(field(1, field(1, 1))) }
  while (all.length > 0) {
    const { parts } = await client.differences.base('/', all.splice(0, syncLimits.parts))
    if (parts.length > 0) await client.differences.part([note({ parts }), empty, note({ root: EMPTY_FOLDER })])
  }
}

/** @param replaces - the CID of the entry at `path` that may be replaced @returns the CID of the file */
export async function uploadLargeFile(
  file: Blob,
  path: string,
  replaces: string | undefined,
  sending: Sending
): Promise<string> {
  const { signal, onProgress } = sending
  const sent = new Set<string>()

  /** Sends `node` as a part. It takes the place of the parts among `children`, or has them as its leaves. */
  async function store(node: DagNode, children: readonly DagNode[], start: number, hasLeaves: boolean): Promise<void> {
    const root = cidFromBytes(node.cid)
    const distinct = [...new Map(children.map((child) => [cidFromBytes(child.cid), child])).values()]
    const [parts, leaves]: [DagNode[], DagNode[]] = hasLeaves ? [[], distinct] : [distinct, []]
    let doneBytes = start

    /** Sends one request. Returns true if the node is stored. */
    async function sendNext(): Promise<boolean> {
      // An earlier attempt may have stored the part, even in a tab that was closed since.
      if ((await client.differences.base(path, [root], { signal })).parts.length > 0) return true
      const some = leaves.slice(0, Math.max(1, Math.floor(sizer.limit / CHUNK_BYTES)))
      const [bytes, isLast] = [sizeOf(some), some.length === leaves.length]
      const top = isLast ? node : await parentOf(some, bytes)
      const replaced = isLast && parts.length > 0 ? [note({ parts: parts.map(({ cid }) => cidFromBytes(cid)) })] : []
      // A node may link to the leaves of a part only after the request has opened that part.
      const opened = isLast && hasLeaves ? parts.map(({ cid }) => ({ cid, bytes: undefined })) : []
      const frames = [...replaced, ...opened, ...some, top, note({ root: cidFromBytes(top.cid) })]
      sent.add(cidFromBytes(top.cid))
      const isSent = await sendSized({
        bytes,
        canSplit: some.length > 1,
        signal,
        onProgress: (fraction) => hasLeaves && onProgress(doneBytes + fraction * bytes),
        send: (sender, own) => sender.differences.part(frames, { target: { path, base: undefined }, signal: own })
      })
      if (!isSent) return false
      parts.push(top)
      leaves.splice(0, some.length)
      doneBytes += bytes
      return isLast
    }
    sent.add(root)
    for (let isStored = false; !isStored; ) isStored = await repeated(sendNext, signal)
  }

  /** Builds and sends the node that has room for `span` bytes, from `start` on. */
  async function build(start: number, span: number, time?: number[]): Promise<DagNode> {
    signal.throwIfAborted()
    const end = Math.min(file.size, start + span)
    if (span === CHUNK_BYTES) {
      const bytes = new Uint8Array(await file.slice(start, end).arrayBuffer())
      return { cid: await cidOf(RAW, bytes), bytes, fileBytes: bytes.length, dagBytes: bytes.length }
    }
    const children: DagNode[] = []
    for (let at = start; at < end; at += span / MAX_LINKS) children.push(await build(at, span / MAX_LINKS))
    const node = await parentOf(children, end - start, time)
    await store(node, children, start, span === REQUEST_BYTES)
    onProgress(end)
    return node
  }

  let span = REQUEST_BYTES
  while (span < file.size) span *= MAX_LINKS
  try {
    const cid = cidFromBytes((await build(0, span, timeField(timeOf(file)))).cid)
    await repeated(async () => {
      if ((await find(path, signal))?.cid !== cid)
        await client.files.cp(`/ipfs/${cid}`, path, { overwrite: 'any', ifCid: replaces ?? 'none', signal })
    }, signal)
    return cid
  } finally {
    await release([...sent]).catch(() => undefined)
  }
}
