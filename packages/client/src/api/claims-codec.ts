/** The JSON formats of the responses of `/pins/:cid/claims` and `/replacements`. */

import type { Codec } from './json.ts'
import { pinCodec } from './pin-codec.ts'
import * as s from './shape.ts'

const pinClaim = {
  /** The kind of claimant. Later releases may add more kinds. */
  holder: s.text as s.Field<
    | 'operators'
    | 'version'
    | 'follow'
    | 'mirror'
    | 'root'
    | 'upload'
    | 'trash'
    | 'superseded'
    | 'tree'
    | `owner${'' | '-series' | '-upload' | '-trash' | '-superseded'}`
    | (string & {})
  >,
  /**
   * Identifies the claimant. Depending on `holder`, it is the label of the name, the followed path, the source
   * datacenter, the CID of the sharded root, the CID of the replacing pin, the owner's name, or whoever removed the
   * pin. Empty for other kinds, and for the operators' tree.
   */
  id: s.text,
  /**
   * The pin that would result if this were the only claim. A trash claim keeps the content until it expires, but does
   * not create a pin.
   */
  pin: pinCodec
}
/** One reason to keep a CID. */
export interface PinClaim extends s.Shape<typeof pinClaim> {}
const pinClaimCodec: Codec<PinClaim> = s.object('claims', pinClaim)

const pinClaims = {
  cid: s.cid,
  /** The claims on the CID. If there are none, the CID may still be kept as a block inside other content. */
  claims: s.list(pinClaimCodec),
  /** The labels of the cluster's IPNS names that point to the CID or to a path within it. */
  names: s.strings()
}
/** The claims and IPNS names that refer to a CID. */
export interface PinClaims extends s.Shape<typeof pinClaims> {}
export const pinClaimsCodec: Codec<PinClaims> = s.object('claims', pinClaims)

const replacement = {
  /** The CID of the pin that was replaced. */
  cid: s.cid,
  name: s.text,
  /** The CID of the replacing pin, which may itself have been replaced since. */
  successor: s.cid,
  /** The owner of both pins. Empty if they do not belong to an owner. */
  owner: s.omitEmpty(s.text),
  /** Whether the pinset still lists `cid`, because an owner or another claimant also needs it. */
  isListed: s.named('listed', s.boolean)
}
/** A pin that has been replaced, and is kept until the replacing pin has its copies. */
export interface Replacement extends s.Shape<typeof replacement> {}
export const replacementCodec: Codec<Replacement> = s.object('replacement', replacement)
