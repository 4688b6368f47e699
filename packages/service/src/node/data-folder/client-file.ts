/**
 * `client.json` is what a client remembers of its cluster: the ID of the cluster, and where its servers are. A client that restarts finds them here.
 * If the file is lost, the client joins again with `--bootstrap`. `denied.json` has the CIDs that it last knew as denied.
 */

import { rm } from 'node:fs/promises'
import { join } from 'node:path'
import * as z from 'zod'
import { readChecked, writeChecked } from './group-file.ts'

const CLIENT_FILE = 'client.json'
const DENIED_FILE = 'denied.json'

const schema = z.object({
  clusterId: z.string().min(1).max(128),
  /** An operator has removed the client. It does not join again by itself. */
  removed: z.boolean(),
  servers: z.array(z.object({ id: z.string().max(128), addresses: z.array(z.string().max(1024)).max(256) })).max(1024)
})

export type ClientRecord = z.infer<typeof schema>

/** @returns undefined if this peer was never a client. @throws {DamagedFileError | StartError} */
export const readClientFile = (folder: string): Promise<ClientRecord | undefined> =>
  readChecked(join(folder, CLIENT_FILE), schema)

export const writeClientFile = (folder: string, record: ClientRecord): Promise<void> =>
  writeChecked(folder, CLIENT_FILE, record)

export async function removeClientFile(folder: string): Promise<void> {
  for (const name of [DENIED_FILE, CLIENT_FILE]) await rm(join(folder, name), { force: true })
}

const deniedSchema = z.object({ clusterId: z.string(), cids: z.array(z.string()) })
type DeniedRecord = z.infer<typeof deniedSchema>

/** @throws {DamagedFileError | StartError} */
export const readDeniedFile = (folder: string): Promise<DeniedRecord | undefined> =>
  readChecked(join(folder, DENIED_FILE), deniedSchema)

export const writeDeniedFile = (folder: string, record: DeniedRecord): Promise<void> =>
  writeChecked(folder, DENIED_FILE, record)
