/**
 * Transfers Kubo's IPNS names to the cluster. The peer is stopped when it switches, but only a running peer can commit
 * a name. So the command writes the names to `kubo-names.json`, and the daemon later adds them and deletes the file.
 * Adding a name twice has no effect.
 */

import { readFile, rm } from 'node:fs/promises'
import { join } from 'node:path'
import { Backoff, errorCode, errorMessage, type Logger } from '@quorate/base'
import { replaceFile } from '@quorate/base/disk'
import { ApiError } from '@quorate/client/api'
import type { OwnNames } from '@quorate/ports'
import { decodeCheckedJson, encodeCheckedJson } from '@quorate/raft'
import * as z from 'zod'

/** The lifetime given to the names, which is Kubo's default. The original lifetime cannot be read from a record. */
const LIFETIME_MS = 48 * 3_600_000

const kuboName = z.object({
  label: z.string(),
  id: z.string(),
  key: z.base64(),
  /** The highest known sequence number of the name, in decimal. */
  sequence: z.string(),
  published: z.object({ value: z.string(), ttlMs: z.number() }).optional()
})

export type KuboName = z.infer<typeof kuboName>

type Names = Pick<OwnNames, 'restore' | 'get' | 'publish'>

/** Whether strangers cannot get the content that the value of a name points to. */
type IsWithheld = (value: string) => Promise<boolean>

const fileIn = (folder: string): string => join(folder, 'kubo-names.json')

export const saveKuboNames = (folder: string, names: readonly KuboName[]): Promise<void> =>
  names.length === 0
    ? rm(fileIn(folder), { force: true })
    : replaceFile(fileIn(folder), encodeCheckedJson(names), { mode: 0o600 })

/** Adds the names from `kubo-names.json`, if the file exists. It retries until all are added or the signal aborts. */
export async function addKuboNames(
  folder: string,
  names: Names,
  log: Logger,
  signal: AbortSignal,
  isWithheld: IsWithheld = async () => false
): Promise<void> {
  const backoff = new Backoff(1000, 5 * 60_000)
  do {
    try {
      const failures: string[] = []
      for (const name of z.array(kuboName).parse(decodeCheckedJson(await readFile(fileIn(folder))))) {
        await add(name, names, isWithheld, signal).then(
          (label) => log.info({ label, kubo: name.label }, 'the cluster has a name of Kubo'),
          (error: unknown) => failures.push(`${JSON.stringify(name.label)}: ${errorMessage(error)}`)
        )
      }
      if (failures.length === 0) return await rm(fileIn(folder))
      throw new Error(failures.join('; '))
    } catch (error) {
      if (errorCode(error) === 'ENOENT' || signal.aborted) return
      log.warn({ error: errorMessage(error) }, `cannot add the names of ${fileIn(folder)}, will try again`)
    }
  } while (await backoff.wait(signal))
}

/** Adds one name to the cluster. @returns the label that the name has in the cluster */
async function add(
  { label, id, key, sequence, published }: KuboName,
  names: Names,
  isWithheld: IsWithheld,
  signal: AbortSignal
) {
  const saved = {
    key: Buffer.from(key, 'base64'),
    sequence: BigInt(sequence),
    published: published && { ...published, lifetimeMs: LIFETIME_MS }
  }
  await names.restore({ ...saved, label }, { signal }).catch((error: unknown) => {
    if (!(error instanceof ApiError) || !['name-exists', 'bad-request'].includes(error.code)) throw error
    // The label is taken by another key, or is valid in Kubo but not in the cluster. A derived label is used instead.
    const plain = label.replace(/^\W|[^\w.-]/g, '_').slice(0, 24)
    return names.restore({ ...saved, label: `${plain}-${id.slice(-8)}` }, { signal })
  })
  const name = await names.get(id, { signal })
  if (published === undefined) return name.label
  // Kubo's value is published if the cluster had the key without a value, or if it points into Kubo's mutable files,
  // which are private now.
  if (name.published === undefined || (name.published.value === published.value && (await isWithheld(published.value))))
    await names.publish(id, published.value, { ttlMs: published.ttlMs, signal })
  return name.label
}
