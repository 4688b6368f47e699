/** Turns the argument of `ls`, `cat`, `get` and `link` into a content path, and describes what is at that path. */

import {
  ApiError,
  type ContentEntry,
  type ContentListing,
  formatTime,
  type ListOptions,
  listingLimits,
  parseContentAddress,
  parseTreePath,
  readSharePath,
  sharedCid,
  TransportError
} from '@quorate/client'
import { type Arguments, parseOption } from '../arguments.ts'
import type { Context } from '../context.ts'
import { BrokenPipeError, CtlError, errorMessage, exitCodes } from '../io.ts'
import { printable } from '../layout.ts'
import { parseMoment } from '../moments.ts'
import { withAdvice } from '../report-failure.ts'
import { pinOfShare } from './own-share.ts'

export const contentOperand = { usage: '<CID, path, URL or label>', min: 1, max: 1 } as const

/** The first word of an argument, if it has the form of a label and does not look like a CID. */
const LABEL = /^(?!Qm\w{44}(?:\/|$)|baf\w{20})([\w.-]{1,128})(\/.*)?$/s
export const IN_TREE = /^\/(?!ip(?:fs|ns|ld)\/|share\/bafyqa)/

/**
 * Returns the `/ipfs/` or `/ipns/` path for a CID, a path, a URL, a share, or the label of one of the cluster's names.
 * A path may follow a CID or a label. A label such as `example.org` takes precedence over the domain name.
 *
 * Any other argument that begins with a slash is a path in the tree, and `//ipfs/…` reaches a folder called `ipfs`.
 */
export async function readAddress(text: string, context: Context): Promise<string> {
  const path = await parseAddress(text, context)
  const share = readSharePath(path)
  if (share === undefined) return path
  const pin = await pinOfShare(share.id, context)
  if (pin === undefined)
    throw new CtlError(
      `the share ${share.id} has ended, or is not yours. "get" and "cat" read anybody's share by its whole URL`,
      { exitCode: exitCodes.refused }
    )
  const root = `/ipfs/${sharedCid(pin)}`
  // After the ID of a file, the link has only a name for the download.
  const { entry } = await list(root, { limit: 0 }, context)
  return entry.type === 'directory' || entry.type === 'other' ? [root, ...share.segments].join('/') : root
}

async function parseAddress(text: string, context: Context): Promise<string> {
  const { client, signal } = context
  if (IN_TREE.test(text)) return (await locateInTree(parseOption('path', text, parseTreePath), context)).path
  const parse = (address: string): string => parseOption('CID or path', address, parseContentAddress)
  const [, label, rest = ''] = LABEL.exec(text) ?? []
  if (label === undefined) return parse(text).replace(/^\/ipld\//, '/ipfs/')
  let path: string | undefined
  let fault = ''
  try {
    path = parse(text)
  } catch (error) {
    fault = errorMessage(error)
  }
  if (path?.startsWith('/ipns/') === false && !label.includes('.')) return path
  const names = await client.names.list({ signal })
  const found = names.find((name) => [name.label, name.name, name.id].includes(label))
  if (found !== undefined) return parse(`/ipns/${found.name}${rest}`)
  if (path !== undefined) return path
  if (label.length > 40) throw new CtlError(fault, { doing: 'parsing CID or path' })
  throw new CtlError(
    `${JSON.stringify(label)} is neither a CID nor a label from "quorate-ctl name ls". ` +
      `If it is the name of a pin, this shows its CID: quorate-ctl pin search ${label}`
  )
}

export const atFlag = {
  at: {
    type: 'string',
    describe: 'Read a synced folder as it was at this time, such as 1d (ago) or "2026-01-31 14:00"'
  }
} as const

/** Like `readAddress`, for the operand of a command that has `atFlag`. It says which version it has chosen. */
export async function readAddressAt(args: Arguments, context: Context): Promise<string> {
  const text = args.operands[0]!
  if (!args.has('at')) return await readAddress(text, context)
  if (!IN_TREE.test(text)) throw new CtlError(`option --at needs a path in the tree, not ${JSON.stringify(text)}`)
  const [asked, atMs] = [
    parseOption('path', text, parseTreePath),
    args.parsed('at', (at) => parseMoment(at, Date.now()))
  ]
  const { client, io, signal } = context
  const { folder, cid, storedAtMs, path } = await client.files.synced(asked, atMs, { signal })
  await io.writeErr(`Reading ${printable(folder)} as it was synced at ${formatTime(storedAtMs)}: ${cid}\n`)
  return path
}

/** Describes a path and lists one page of it. */
export const list = (path: string, options: ListOptions, { client, signal }: Context): Promise<ContentListing> =>
  client.content.list(path, { ...options, signal })

/** Describes a path in the tree. The result has an `/ipfs/` path, so what is read from it is all of one version. */
export const locateInTree = (path: string, { client, signal }: Context): Promise<ContentListing> =>
  client.files.list(path, { limit: 0, signal })

/** Yields the entries of a folder in pages. Anything else is yielded as the only entry. */
export async function* pagesOf(address: string, context: Context): AsyncGenerator<readonly ContentEntry[]> {
  let path = address
  let after: string | undefined
  do {
    const page = await list(path, { after, limit: listingLimits.max }, context)
    yield page.entry.type === 'directory' ? page.entries : [page.entry]
    // The answer has the `/ipfs/` path, so all pages are of one version even if a name changes meanwhile.
    path = page.path
    after = page.next
  } while (after !== undefined)
}

/** Lets `read` write a file to standard output, and sends all errors to standard error. */
export async function printBytes(
  address: string,
  { io: { writeBytes } }: Context,
  read: (write: (bytes: Uint8Array) => Promise<void>) => Promise<void>
): Promise<void> {
  if (writeBytes === undefined) throw new CtlError('the program that runs this command accepts only text as output')
  try {
    await read(writeBytes)
  } catch (cause) {
    if (cause instanceof CtlError || cause instanceof BrokenPipeError) throw cause
    // Other commands print the errors of a peer to standard output. Here they would become part of the file.
    const isRemote = cause instanceof ApiError || cause instanceof TransportError
    throw new CtlError(printable(isRemote ? withAdvice(cause) : errorMessage(cause)), {
      doing: `reading ${printable(address)}`,
      exitCode: cause instanceof ApiError ? exitCodes.refused : exitCodes.failed,
      cause
    })
  }
}
