/**
 * Reads and writes the two files in which a client remembers its cluster across restarts.
 *
 * `client.json` contains the cluster ID and the addresses of the servers. If the file is lost, the client must join
 * again with `--bootstrap`. `denied.json` contains the last list of denied CIDs that the client received.
 */

import { rm } from 'node:fs/promises'
import { join } from 'node:path'
import * as z from 'zod'
import { readChecked, writeChecked } from './group-file.ts'

const CLIENT_FILE = 'client.json'
const DENIED_FILE = 'denied.json'

const schema = z.object({
  clusterId: z.string().min(1).max(128),
  /** True if an operator has removed the client from the cluster. A removed client does not rejoin by itself. */
  removed: z.boolean(),
  servers: z.array(z.object({ id: z.string().max(128), addresses: z.array(z.string().max(1024)).max(256) })).max(1024)
})

export type ClientRecord = z.infer<typeof schema>

/**
 * Reads `client.json`.
 *
 * @returns undefined if this peer was never a client
 * @throws {DamagedFileError | StartError} if the file is damaged or cannot be read
 */
export const readClientFile = (folder: string): Promise<ClientRecord | undefined> =>
  readChecked(join(folder, CLIENT_FILE), schema)

export const writeClientFile = (folder: string, record: ClientRecord): Promise<void> =>
  writeChecked(folder, CLIENT_FILE, record)

export async function removeClientFile(folder: string): Promise<void> {
  for (const name of [DENIED_FILE, CLIENT_FILE]) await rm(join(folder, name), { force: true })
}

const deniedSchema = z.object({ clusterId: z.string(), cids: z.array(z.string()) })
type DeniedRecord = z.infer<typeof deniedSchema>

/**
 * Reads `denied.json`.
 *
 * @returns undefined if the file does not exist
 * @throws {DamagedFileError | StartError} if the file is damaged or cannot be read
 */
export const readDeniedFile = (folder: string): Promise<DeniedRecord | undefined> =>
  readChecked(join(folder, DENIED_FILE), deniedSchema)

export const writeDeniedFile = (folder: string, record: DeniedRecord): Promise<void> =>
  writeChecked(folder, DENIED_FILE, record)
