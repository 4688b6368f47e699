/** Lists pins with their sizes, for `pin ls --size` and `pin ls --largest`. */

import { formatBytes } from '@quorate/base/format-bytes'
import {
  PinNotFoundError,
  parseCid,
  parsePinTypeFilter,
  type SizedPin,
  sizedPinCodec,
  sizeLimits
} from '@quorate/client'
import { type Arguments, parseOption } from '../arguments.ts'
import type { Context } from '../context.ts'
import { CtlError, exitCodes, QuietExit } from '../io.ts'
import { layoutPin } from '../layout.ts'
import { listView, sizedPinTable } from '../views.ts'

function layoutSized({ pin, bytes, reportedBy }: SizedPin): string {
  const size = bytes === undefined ? 'unknown' : formatBytes(bytes)
  return `${size.padStart(10)} | ${layoutPin(pin)}${reportedBy === undefined ? '' : ` | Size reported by: ${reportedBy}`}`
}

const printSized = listView(sizedPinCodec, layoutSized, sizedPinTable)

export async function listSizes(args: Arguments, context: Context): Promise<void> {
  const { client, signal } = context
  const cids = args.operands.map((cid) => parseOption('CID', cid, parseCid))
  const filter = cids.length > 0 ? undefined : args.parsed('filter', parsePinTypeFilter)
  const count = await printSized(context, client.sizes.list({ cids, filter, signal }))
  if (cids.length > 0 && count === 0) throw new PinNotFoundError()
}

export async function listLargest(args: Arguments, context: Context): Promise<void> {
  const { client, signal, warn } = context
  if (args.operands.length > 0) throw new CtlError(`option --largest cannot be used with a CID: ${args.operands[0]}`)
  if (args.text('filter') !== 'all') throw new CtlError('option --filter cannot be used with --largest')
  const limit = args.integer('largest')
  if (limit < 1 || limit > sizeLimits.largest) {
    const given = JSON.stringify(args.text('largest'))
    throw new CtlError(`option --largest must be from 1 to ${sizeLimits.largest}, not ${given}`)
  }
  const { pins, reported, gaps } = await client.sizes.largest(limit, { signal })
  await printSized(context, [...pins, ...reported])
  for (const { peer, peername, reason } of gaps) await warn(`pins of ${peername || peer} may be missing: ${reason}`)
  if (gaps.length > 0) throw new QuietExit(exitCodes.incomplete)
}
