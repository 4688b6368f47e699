/** The answer of `/pins/:cid/claims` as JSON. */

import type { Codec } from './json.ts'
import { pinCodec } from './pin-codec.ts'
import { cid, type Field, list, object, type Shape, strings, text } from './shape.ts'

const pinClaim = {
  /** Later releases may have further kinds. */
  holder: text as Field<'operators' | 'version' | 'follow' | 'mirror' | 'root' | 'upload' | 'trash' | (string & {})>,
  /** The label of the name, the followed path, the datacenter, the CID of the sharded root, or who has removed the pin. Otherwise empty. */
  id: text,
  /** The pin as it would be with only this claim. A claim of the trash keeps the content until the expiry, but makes no pin. */
  pin: pinCodec
}
/** One reason to keep a CID. */
export interface PinClaim extends Shape<typeof pinClaim> {}
const pinClaimCodec: Codec<PinClaim> = object('claims', pinClaim)

const pinClaims = {
  cid,
  /** Empty if nothing needs the CID itself. It may still be a block inside other content. */
  claims: list(pinClaimCodec),
  /** The labels of the cluster's names that point to it, or into it. */
  names: strings()
}
/** Who needs a CID. */
export interface PinClaims extends Shape<typeof pinClaims> {}
export const pinClaimsCodec: Codec<PinClaims> = object('claims', pinClaims)
