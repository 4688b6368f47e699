/** The answer of `/pins/:cid/claims` as JSON. */

import { parseCid } from './identifiers.ts'
import { type Codec, readList, readObject, readRequired, readString, readStrings } from './json.ts'
import { pinCodec } from './pin-codec.ts'
import type { CidString, Pin } from './types.ts'

/** One reason to keep a CID. */
export interface PinClaim {
  /** Later releases may have further kinds. */
  readonly holder: 'operators' | 'version' | 'follow' | 'mirror' | 'root' | 'upload' | 'trash' | (string & {})
  /** The label of the name, the followed path, the datacenter, the CID of the sharded root, or who has removed the pin. Otherwise empty. */
  readonly id: string
  /** The pin as it would be with only this claim. A claim of the trash keeps the content until the expiry, but makes no pin. */
  readonly pin: Pin
}

/** Who needs a CID. */
export interface PinClaims {
  readonly cid: CidString
  /** Empty if nothing needs the CID itself. It may still be a block inside other content. */
  readonly claims: readonly PinClaim[]
  /** The labels of the cluster's names that point to it, or into it. */
  readonly names: readonly string[]
}

const at = 'claims'

function decodeClaim(value: unknown): PinClaim {
  const json = readObject(value, at)
  return { holder: readString(json, 'holder', at), id: readString(json, 'id', at), pin: pinCodec.decode(json.pin) }
}

export const pinClaimsCodec: Codec<PinClaims> = {
  encode: ({ cid, claims, names }) => ({
    cid,
    claims: claims.map(({ holder, id, pin }) => ({ holder, id, pin: pinCodec.encode(pin) })),
    names: [...names]
  }),
  decode: (value) => {
    const json = readObject(value, at)
    return {
      cid: readRequired(json, 'cid', at, parseCid),
      claims: readList(json, 'claims', at, decodeClaim),
      names: readStrings(json, 'names', at, String)
    }
  }
}
