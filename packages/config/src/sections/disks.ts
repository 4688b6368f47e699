/**
 * The key `ipfs_connector.embedded.disks`: the folders in which the embedded IPFS node stores content. Read by
 * `ipfs-connector.ts`.
 */

import { resolve } from 'node:path'
import { parseSize } from '@quorate/base/format-bytes'
import type { DiskInit } from '@quorate/ipfs'
import * as z from 'zod'
import type { Field } from '../field.ts'

const MAX_DISKS = 200

const diskSchema = z
  .strictObject({
    folder: z.string().regex(/^[^\0]+$/),
    capacity: z.union([z.string(), z.number()]).optional(),
    drain: z.boolean().default(false)
  })
  .transform(({ folder, capacity, drain }, context): DiskInit => {
    const capacityBytes = capacity === undefined ? 0 : parseSize(capacity)
    if (capacityBytes !== undefined) return { folder, capacityBytes, drain }
    context.addIssue({ code: 'custom', message: `the capacity ${JSON.stringify(capacity)} is not a size` })
    return z.NEVER
  })

export const disksField: Field<readonly DiskInit[]> = {
  kind: 'field',
  schema: z.array(diskSchema).max(MAX_DISKS).readonly(),
  fromText: (text) => text,
  fallback: [],
  allowed: `a list of up to ${MAX_DISKS} objects such as {"folder": "/mnt/a", "capacity": "4TB", "drain": false}, in which only "folder" is required`,
  meaning:
    'The [disks](../operate/disks.md) on which the node stores content. If you list disks, their capacities apply instead of `storage_max`. With `[]`, content is stored in `ipfs/packs/` in the data folder. `quorate-ctl reload` applies changes to this list.',
  isAbsent: () => false,
  finish: (disks, context) => disks.map((disk) => ({ ...disk, folder: resolve(context.folder, disk.folder) })),
  options: { omit: true, fileOnly: true }
}

/** Returns the first folder that appears more than once in the list, or undefined if all folders differ. */
export const repeatedFolder = (disks: readonly DiskInit[]): string | undefined =>
  disks.find(({ folder }, at) => disks.findIndex((other) => other.folder === folder) !== at)?.folder
