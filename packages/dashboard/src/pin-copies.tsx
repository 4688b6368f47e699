/** The dialog that changes the replication factor of a pin, and leaves its other options unchanged. */

import type { Pin, PinClaim } from '@quorate/client'
import { useState } from 'preact/hooks'
import { client } from './api.ts'
import { Dialog, showNotice, textOf } from './dialog.tsx'
import { Field } from './parts.tsx'
import { isOperator } from './session.ts'

export const copiesWanted = ({ replicationFactorMin: min, replicationFactorMax: max }: Pin): string =>
  max === -1 ? 'on every peer' : min === max ? `${max}` : `${min} to ${max}`

interface ChangeCopiesProps {
  readonly pin: Pin
  /** The claims on the pin's CID. Empty unless the user is an operator. */
  readonly claims: readonly PinClaim[]
  readonly onClose: () => void
}

export function ChangeCopies({ pin, claims, onClose }: ChangeCopiesProps) {
  const { cid } = pin
  const [isEverywhere, setEverywhere] = useState(pin.replicationFactorMax === -1)
  const isNewClaim = claims.length > 0 && claims.every(({ holder }) => holder !== 'operators')
  const change = async (values: FormData): Promise<void> => {
    const [min, max] = isEverywhere ? [-1, -1] : [Number(textOf(values, 'min')), Number(textOf(values, 'max'))]
    if (min > max) throw new Error(`at least ${min} copies are more than at most ${max}`)
    // Read the pin first, which fails if somebody has unpinned it in the meantime. The request below would otherwise
    // pin it again.
    const { name } = (await client.allocation(cid)).pin
    // For an owner, send the name too. If the pin is a version of the owner's site, this request creates a new claim
    // that hides the version's claim, and the name would be lost.
    const request = { cid, replicationFactorMin: min, replicationFactorMax: max, ...(!isOperator() && { name }) }
    for await (const { error } of client.pinMany([request], { merge: true })) if (error !== '') throw new Error(error)
    // Read the result back, because another claim or a limit can make it differ from the request.
    showNotice(`Copies wanted: ${copiesWanted((await client.allocation(cid)).pin)}`)
  }
  const field = (label: string, name: string, value: number) => (
    <Field
      label={label}
      name={name}
      type="number"
      min="1"
      required
      disabled={isEverywhere}
      defaultValue={String(Math.max(1, value))}
    />
  )
  return (
    <Dialog title="Change the copies" action="Change" onSubmit={change} onClose={onClose}>
      <label class="choice">
        <input type="checkbox" checked={isEverywhere} onChange={() => setEverywhere(!isEverywhere)} />
        On every peer
      </label>
      <div class="fields">
        {field('At least', 'min', pin.replicationFactorMin)}
        {field('At most', 'max', pin.replicationFactorMax)}
      </div>
      <p class="quiet">The name, the expiry and the other options stay as they are.</p>
      {!isOperator() && <p class="quiet">A version of a site then stays until you unpin it.</p>}
      {isNewClaim && (
        <p>
          The operators have not pinned this content themselves. After this change they have, so it stays until they
          unpin it.
        </p>
      )}
    </Dialog>
  )
}
