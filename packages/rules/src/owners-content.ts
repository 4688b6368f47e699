/**
 * Recognizes the private content of owners, whose CIDs only admins and the owner itself may see. A pin is recognized by
 * its name, because clients, the status of a copy and events have the name of a pin but not its claims. A pin takes its
 * name from an owner's claim or tree only if the operators have not pinned the same CID.
 */

import { isPrivate, type Pin } from '@quorate/client/api'

/** The name of a private pin that only owners claim. */
export const OWNERS_PRIVATE_PIN = 'private content of an owner'

/** Whether a pin shows no name that a user has chosen, like every pin that only owners claim. */
export const isUnnamed = ({ name }: Pick<Pin, 'name'>): boolean => name === '' || name === OWNERS_PRIVATE_PIN

const NAMES: ReadonlySet<string> = new Set([
  OWNERS_PRIVATE_PIN,
  'files of an owner',
  'files of an owner, with removed files'
])
const NO_METADATA = {}

/** An owner's share from before the cluster had private content has no name. */
export const isOwnersContent = ({ cid, name }: Pick<Pin, 'cid' | 'name'>): boolean =>
  name === '' ? isPrivate({ cid, name, metadata: NO_METADATA }) : NAMES.has(name)

/** A whole JSON string that begins with `Qm` is the ID of a peer. */
const CID_IN_TEXT = /\bba[e-h][a-z2-7]{16,}|(?<!")\bQm\w{16,}|\bQm\w{16,}\b(?!")/g

/** Removes the CIDs from a message, or from JSON with messages, that may be about anybody's content. */
export const withoutCids = (text: string): string => text.replace(CID_IN_TEXT, '(a CID)')
