/** Shows the pins that contain a block, for `pin search --contains` and `erase`. */

import {
  encodeJson,
  type PinClaims,
  routes,
  type SearchReport,
  searchReportCodec,
  type TreeEntry,
  type Variants
} from '@quorate/client'
import { StatusLine } from '../backup/status-line.ts'
import { type Context, jsonIndentSpaces } from '../context.ts'
import { CtlError } from '../io.ts'
import { printable } from '../layout.ts'
import { layoutClaims } from './pin-why.ts'

export interface SearchOutcome {
  readonly found: readonly PinClaims[]
  readonly files: readonly TreeEntry[]
  readonly unasked: SearchReport['unasked']
}

export function layoutEntry({ owner, path, removed, removedAtMs }: TreeEntry): string {
  const when = removedAtMs === undefined ? '' : ` at ${new Date(removedAtMs).toISOString()}`
  const notes = [...(owner === '' ? [] : [`owner ${owner}`]), ...(removed ? [`older version, removed${when}`] : [])]
  return printable(`    ${path}${notes.length === 0 ? '' : ` (${notes.join(', ')})`}`)
}

/** Asks the peer for the other CIDs that the same content has with other import settings. */
export async function findVariants(
  { client, io, signal }: Context,
  cid: string,
  hashTimeoutMs?: number
): Promise<Variants> {
  using status = new StatusLine(io)
  status.show(() => 'reading the content to compute its other CIDs')
  return await client.denials.variants(cid, { signal, hashTimeoutMs })
}

/**
 * Searches for the pins that contain the block `cid`, and writes them to `io.writeOut`. With JSON output, they are
 * written as a single report. Prints a warning for each peer that could not be searched completely.
 */
export async function showSearch({ client, io, json, signal, warn }: Context, cid: string): Promise<SearchOutcome> {
  const found: PinClaims[] = []
  const files = new Map<string, TreeEntry>()
  let last: SearchReport | undefined
  {
    using status = new StatusLine(io)
    for await (const report of client.call(routes.pinsContaining, { params: { cid }, signal })) {
      status.show(() => `searched ${report.searched} of ${report.total} copies`)
      found.push(...report.found)
      for (const entry of report.files ?? []) files.set(`${entry.owner} ${entry.removed} ${entry.place}`, entry)
      last = report
    }
  }
  if (last?.done !== true) throw new CtlError('the answer of the peer has ended early. Run this command again')
  const { searched, unasked } = last
  const entries = [...files.values()]
  const whole = { ...last, found, ...(entries.length > 0 && { files: entries }) }
  if (json) await io.writeOut(`${encodeJson(searchReportCodec.encode(whole), jsonIndentSpaces)}\n`)
  else {
    for (const root of found) await io.writeOut(`${layoutClaims(root)}\n`)
    if (entries.length > 0)
      await io.writeOut(`In trees of files, these entries contain it:\n${entries.map(layoutEntry).join('\n')}\n`)
    await io.writeOut(`Pins that contain ${cid}: ${found.length}. Copies searched: ${searched}\n`)
  }
  for (const { peer, peername, why } of unasked)
    await warn(`the copies on ${peername || peer} were not all searched: ${why}`)
  return { found, files: entries, unasked }
}
