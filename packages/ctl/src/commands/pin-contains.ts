/** Shows the pins that contain a block, for `pin search --contains` and `erase`. */

import { encodeJson, type PinClaims, routes, type SearchReport, searchReportCodec } from '@quorate/client'
import { StatusLine } from '../backup/status-line.ts'
import { type Context, jsonIndentSpaces } from '../context.ts'
import { CtlError } from '../io.ts'
import { printable } from '../layout.ts'
import { layoutClaims } from './pin-why.ts'

export interface SearchOutcome {
  readonly found: readonly PinClaims[]
  readonly unasked: SearchReport['unasked']
}

/**
 * Searches for the pins that contain the block `cid`, and writes them to `io.writeOut`. With JSON output, they are
 * written as a single report. Prints a warning for each peer that could not be searched completely.
 */
export async function showSearch({ client, io, json, signal, warn }: Context, cid: string): Promise<SearchOutcome> {
  const found: PinClaims[] = []
  let last: SearchReport | undefined
  {
    using status = new StatusLine(io)
    for await (const report of client.call(routes.pinsContaining, { params: { cid }, signal })) {
      status.show(() => `searched ${report.searched} of ${report.total} copies`)
      found.push(...report.found)
      last = report
    }
  }
  if (last?.done !== true) throw new CtlError('the answer of the peer has ended early. Run this command again')
  const { searched, unasked } = last
  if (json) await io.writeOut(`${encodeJson(searchReportCodec.encode({ ...last, found }), jsonIndentSpaces)}\n`)
  else {
    for (const root of found) await io.writeOut(`${layoutClaims(root)}\n`)
    await io.writeOut(`Pins that contain ${cid}: ${found.length}. Copies searched: ${searched}\n`)
  }
  for (const { peer, peername, why } of unasked)
    await warn(printable(`the copies on ${peername || peer} were not all searched: ${why}`))
  return { found, unasked }
}
