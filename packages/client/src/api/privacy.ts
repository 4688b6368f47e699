/** Tells private pins from public pins (decision 0108). Strangers get only the content of public pins. */

import { readShareId } from './share-id.ts'
import { type Labels, resemblesTreePin } from './tree-mark.ts'

/** The fields of a pin that its privacy depends on. */
interface Described extends Labels {
  readonly cid: string
  readonly private?: boolean | undefined
  readonly isRemoved?: boolean | undefined
}

/**
 * Why a member gets no private content: its IPFS node is a Kubo, it is a storing member that no admin has allowed to
 * hold private content, or it runs a release that gives all its blocks to strangers.
 */
export type NoPrivate = 'kubo' | 'storing' | 'old-release'

/** For 0.26.0: whether a version is that release, which gives every block to strangers. */
export const disclosesAll = (version: string | undefined): boolean => version?.startsWith('0.26.') === true

/** Every ID of a share begins with this, so other CIDs need not be decoded. */
const INLINE_CBOR = 'bafyqa'

/**
 * Whether a pin is private if it does not say: the pins of trees and of shares are. The pins that were made before the
 * cluster had private content do not say.
 */
export const isPrivateByDefault = (pin: Described): boolean =>
  resemblesTreePin(pin) || (pin.cid.startsWith(INLINE_CBOR) && readShareId(pin.cid) !== undefined)

/** Whether the content of a pin or of a claim is withheld from strangers, unless a public pin contains it too. */
export const isPrivate = (pin: Described): boolean => pin.private ?? isPrivateByDefault(pin)

/** Whether a pin or a claim publishes nothing, because it is private or its owner has removed it. */
export const isWithheld = (pin: Described): boolean => pin.isRemoved ?? isPrivate(pin)
