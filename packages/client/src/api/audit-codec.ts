/** The JSON formats and the query of `/ipfs/unexplained`. */

import { parsePeerId } from './identifiers.ts'
import type { Codec } from './json.ts'
import { queryCids, queryOf, queryOptional } from './routes/query-of.ts'
import * as s from './shape.ts'
import { maxTrashCids } from './trash-codec.ts'
import type { CidString, PeerIdString, PinMode } from './types.ts'

const unexplainedPin = {
  cid: s.cid,
  mode: s.oneOf<PinMode>(['recursive', 'direct'], 'recursive'),
  /** 0 if the peer has not measured it. Pins may share blocks. */
  bytes: s.integer,
  /** Set if the peer gives the content to no stranger. */
  private: s.optional(s.boolean)
}
const unexplainedRow = {
  peer: s.peerId,
  peername: s.text,
  /** Absent in a row with an error. */
  pin: s.optional(s.object('unexplained pin', unexplainedPin)),
  /** Why the list of this peer is incomplete. */
  error: s.omitEmpty(s.text)
}
/** A pin on a peer for which the cluster has no reason, or a peer that could not list such pins. */
export interface UnexplainedRow extends s.Shape<typeof unexplainedRow> {}
export const unexplainedRowCodec: Codec<UnexplainedRow> = s.object('unexplained', unexplainedRow)

export const releasedCodec: Codec<{ readonly cids: readonly CidString[] }> = s.object('released', {
  cids: s.list(s.cid)
})

export const releaseQuery = queryOf<{ peer?: PeerIdString | undefined; cids: readonly CidString[] }>({
  peer: queryOptional('peer', parsePeerId),
  cids: queryCids(maxTrashCids)
})
