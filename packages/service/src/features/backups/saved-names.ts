/**
 * Converts the cluster's IPNS names and their keys to the JSON of a backup, and restores them from it. A restore never
 * replaces a name that the cluster already has.
 */

import { ApiError } from '@quorate/client/api'
import type { OwnNames } from '@quorate/ports'
import * as z from 'zod'
import { readExtra } from './extras.ts'

const VERSION = 1

const savedNames = z.object({
  version: z.literal(VERSION),
  names: z.array(
    z.object({
      label: z.string(),
      key: z.base64(),
      sequence: z.string().regex(/^\d{1,20}$/),
      published: z.object({ value: z.string(), ttl_ms: z.number(), lifetime_ms: z.number() }).optional()
    })
  )
})

export async function saveNames(names: Pick<OwnNames, 'saved'>, signal: AbortSignal): Promise<unknown> {
  const saved = (await names.saved({ signal })).map(({ label, key, sequence, published }) => ({
    label,
    key: Buffer.from(key).toString('base64'),
    sequence: String(sequence),
    published: published && { value: published.value, ttl_ms: published.ttlMs, lifetime_ms: published.lifetimeMs }
  }))
  return { version: VERSION, names: saved }
}

/**
 * Number of names that are restored concurrently. Each restore may wait for a lookup of the name's newest record in the
 * network.
 */
const AT_A_TIME = 8

/** Restores the names of a backup. @returns messages for the user about the names that were restored or left out */
export async function restoreNames(
  names: Pick<OwnNames, 'restore'>,
  value: unknown,
  signal: AbortSignal
): Promise<readonly string[]> {
  const waiting = readExtra('names', () => savedNames.parse(value).names).values()
  const notes: string[] = []
  const restored: string[] = []
  const restoreWaiting = async (): Promise<void> => {
    for (const { label, key, sequence, published } of waiting) {
      const saved = {
        label,
        key: Buffer.from(key, 'base64'),
        sequence: BigInt(sequence),
        published: published && { value: published.value, ttlMs: published.ttl_ms, lifetimeMs: published.lifetime_ms }
      }
      try {
        if ((await names.restore(saved, { signal })) === 'restored') restored.push(label)
      } catch (error) {
        if (!(error instanceof ApiError) || error.code !== 'name-exists') throw error
        notes.push(
          `name ${JSON.stringify(label)} is left out, because another key has its label. Give that one a new label with "name rename", and restore again`
        )
      }
    }
  }
  const outcomes = await Promise.allSettled(Array.from({ length: AT_A_TIME }, restoreWaiting))
  for (const outcome of outcomes) if (outcome.status === 'rejected') throw outcome.reason
  return restored.length === 0 ? notes : [...notes, `these names are restored: ${restored.sort().join(', ')}`]
}
