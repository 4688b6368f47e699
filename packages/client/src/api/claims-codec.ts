/** The answer of `/pins/:cid/claims` as JSON. */

import type { Codec } from './json.ts'
import { pinCodec } from './pin-codec.ts'
import * as s from './shape.ts'

const pinClaim = {
  /** Later releases may have further kinds. */
  holder: s.text as s.Field<
    | 'operators'
    | 'version'
    | 'follow'
    | 'mirror'
    | 'root'
    | 'upload'
    | 'trash'
    | 'superseded'
    | `owner${'' | '-series' | '-upload' | '-trash' | '-superseded'}`
    | (string & {})
  >,
  /** The label of the name, the followed path, the datacenter, the CID of the sharded root or of the successor, the owner, or who has removed the pin. Otherwise empty. */
  id: s.text,
  /** The pin as it would be with only this claim. A claim of the trash keeps the content until the expiry, but makes no pin. */
  pin: pinCodec
}
/** One reason to keep a CID. */
export interface PinClaim extends s.Shape<typeof pinClaim> {}
const pinClaimCodec: Codec<PinClaim> = s.object('claims', pinClaim)

const pinClaims = {
  cid: s.cid,
  /** Empty if nothing needs the CID itself. It may still be a block inside other content. */
  claims: s.list(pinClaimCodec),
  /** The labels of the cluster's names that point to it, or into it. */
  names: s.strings()
}
/** Who needs a CID. */
export interface PinClaims extends s.Shape<typeof pinClaims> {}
export const pinClaimsCodec: Codec<PinClaims> = s.object('claims', pinClaims)

const replacement = {
  /** The pin that was replaced. */
  cid: s.cid,
  name: s.text,
  /** The pin that has replaced it. It may have been replaced in turn. */
  successor: s.cid,
  /** Empty unless the pins are an owner's. */
  owner: s.omitEmpty(s.text),
  /** Whether the pinset still lists `cid`, because an owner or another holder needs it too. */
  isListed: s.named('listed', s.boolean)
}
/** A replaced pin that is kept until its successor has its copies. */
export interface Replacement extends s.Shape<typeof replacement> {}
export const replacementCodec: Codec<Replacement> = s.object('replacement', replacement)
