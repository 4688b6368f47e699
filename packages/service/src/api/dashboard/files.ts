/**
 * Loads the files of the dashboard. In the published package `quorate`, they are in a folder next to the program. In a
 * source checkout, they are built on demand.
 */

import { createHash } from 'node:crypto'
import { readdir, readFile } from 'node:fs/promises'
import { extname, join } from 'node:path'
import { fileURLToPath } from 'node:url'
import { promisify } from 'node:util'
import { gzip } from 'node:zlib'
import { fallbackOn } from '@quorate/base'

export interface DashboardFile {
  readonly type: string
  readonly body: Buffer
  readonly gzipped: Buffer
  readonly etag: string
}

const TYPES: Readonly<Record<string, string>> = {
  '.html': 'text/html; charset=utf-8',
  '.css': 'text/css; charset=utf-8',
  '.js': 'text/javascript; charset=utf-8',
  '.svg': 'image/svg+xml'
}

let files: Promise<ReadonlyMap<string, DashboardFile>> | undefined

/**
 * Returns the files by name. They are loaded on the first call and then cached. After a failure, the next call tries
 * again.
 */
export function dashboardFiles(): Promise<ReadonlyMap<string, DashboardFile>> {
  files ??= load().catch((error: unknown) => {
    files = undefined
    throw error
  })
  return files
}

async function load(): Promise<ReadonlyMap<string, DashboardFile>> {
  const sources = (await readShipped()) ?? (await (await import('@quorate/dashboard')).buildDashboard()).files
  const prepared = [...sources].map(async ([name, content]) => [name, await prepare(name, content)] as const)
  return new Map(await Promise.all(prepared))
}

/** Reads the prebuilt files. @returns undefined in a source checkout, which has none */
async function readShipped(): Promise<ReadonlyMap<string, Uint8Array> | undefined> {
  const folder = fileURLToPath(new URL('./ui', import.meta.url))
  const names = await readdir(folder).catch(fallbackOn('ENOENT'))
  if (names === undefined) return undefined
  return new Map(await Promise.all(names.map(async (name) => [name, await readFile(join(folder, name))] as const)))
}

async function prepare(name: string, content: Uint8Array): Promise<DashboardFile> {
  const body = Buffer.from(content)
  return {
    type: TYPES[extname(name)] ?? 'application/octet-stream',
    body,
    gzipped: await promisify(gzip)(body),
    etag: `"${createHash('sha256').update(body).digest('base64url').slice(0, 16)}"`
  }
}
